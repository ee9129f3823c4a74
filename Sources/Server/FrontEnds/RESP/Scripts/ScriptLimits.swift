// The bounds of scripts. A run has no effects until it has ended, so one that needs more than its stage allows is
// dropped, and begins again at the next stage. That is how a long script never delays a short one.
import Cluster

/// Where scripts run, and how much time and memory they may use there.
enum ScriptStage: Sendable {
    /// On the connection's event loop, with the keys that are in memory.
    case inline
    /// On a thread that may wait for the disk.
    case short
    /// One script alone, on a thread of lower priority.
    case long

    var next: ScriptStage? { self == .inline ? .short : self == .short ? .long : nil }

    /// The time for all scripts that run together. ``ScriptTimer`` says which clock counts. Scripts that need more
    /// start again at the next stage; after the last stage they fail.
    var nanoseconds: UInt64 { self == .inline ? 1_000_000 : self == .short ? 100_000_000 : 5_000_000_000 }

    /// The memory that one script may allocate in Lua, and again for the replies of all scripts that run together.
    /// Scripts that need more start again at the next stage, or fail after the last. A small budget gives less; see
    /// ``ScriptAllowance``.
    var bytes: Int { self == .inline ? 256 << 10 : 64 << 20 }
}

/// The memory that the scripts of one stage may use. The short scripts together fit the share of scripts. Long ones may
/// fill the ceiling, so they wait for each other unless it holds several.
struct ScriptAllowance: Sendable {
    /// The most memory that one script may allocate in Lua. The same limit applies to the replies of all scripts that
    /// run together.
    let bytes: Int
    /// The most memory for those replies and the draft together.
    let resultBytes: Int
    let threads: Int

    init(of stage: ScriptStage, within memory: MemoryBudget) {
        let ceiling = memory.ceilingBytes(of: .scripts)
        let part = stage == .long ? ceiling / 2 : memory.shareBytes(of: .scripts) / (4 * ScriptLimits.threads)
        resultBytes = max(part, 2 * ScriptStage.inline.bytes)
        bytes = min(stage.bytes, resultBytes)
        let holdsSeveral = ceiling / ScriptLimits.threads >= 3 * stage.bytes
        threads = stage != .long || holdsSeveral ? ScriptLimits.threads : 1
    }
}

enum ScriptLimits {
    /// The threads of each stage but the first. Further scripts wait. On a node with little memory, long scripts get
    /// one thread; see ``ScriptAllowance``.
    static let threads: Int = 2
    /// How long a long script may take, with its waits for a processor and for the disk. Then it gets `LOADING` and
    /// writes nothing. Beside busy threads, its own thread gets about a tenth of a processor.
    static let elapsedNanosecondsMax: UInt64 = 60_000_000_000
    /// The most scripts that run together. Further scripts on their keys wait for the next batch.
    static let batchMax: Int = 64
    /// After a mixed batch was split, only scripts with a common key run together for this long. So a load that does
    /// not suit mixing repeats about one batch a second.
    static let unmixedNanoseconds: UInt64 = 1_000_000_000
    /// The most keys of one connection's scripts that are compared with the keys of other scripts, to queue them.
    /// Scripts that share only further keys don't wait for each other, so they may conflict and run again.
    static let keysMax: Int = 64
    /// After this many conflicts in a row, the next attempt reserves the log.
    static let conflictsBeforeReservation: Int = 2
    /// A node remembers at least this many scripts, or this many bytes of their texts, or an eighth of the share of
    /// scripts. It holds at most twice as much.
    static let cachedMax: Int = 8192
    static let cachedBytesMax: Int = 32 << 20
}
