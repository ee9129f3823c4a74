// The bounds of scripts. A run has no effects until it has ended, so one that needs more than its stage allows is
// dropped, and begins again at the next stage. That is how a long script never delays a short one.

/// Where scripts run, and what they may use there.
enum ScriptStage: Sendable {
    /// On the connection's event loop, with the keys that are in memory.
    case inline
    /// On a thread that may wait for the disk.
    case short
    /// One script alone, on a thread of lower priority.
    case long

    var next: ScriptStage? { self == .inline ? .short : self == .short ? .long : nil }

    /// For all scripts that run together.
    var nanoseconds: UInt64 { self == .inline ? 1_000_000 : self == .short ? 100_000_000 : 5_000_000_000 }

    /// For what one script allocates in Lua, and again for the replies of all that run together.
    var bytes: Int { self == .inline ? 256 << 10 : 64 << 20 }
}

enum ScriptLimits {
    /// The threads of each stage but the first.
    static let threads: Int = 2
    /// The scripts that run together, because they share a key.
    static let batchMax: Int = 64
    /// The keys of one connection's scripts that are compared with those of others.
    static let keysMax: Int = 64
    /// After this many conflicts in a row, the next attempt reserves the log.
    static let conflictsBeforeReservation: Int = 2
    /// A node remembers at least this many scripts, or this many bytes of their texts.
    static let cachedMax: Int = 8192
    static let cachedBytesMax: Int = 32 << 20
}
