// Bugs that `Scripts/mutants --keys` plants, to measure the simulator and `LoadGen chaos`. Without the compile flag
// KEYSPACE_MUTANTS every `isOn` is the constant false. A mutant must never be reachable in a build that serves data.
#if KEYSPACE_MUTANTS
import Glibc
import Synchronization
#endif

/// A bug to plant.
enum KeyspaceMutant: String {
    /// A comparison for an equal mod revision also holds for an earlier revision of the key.
    case staleCompare
    /// Watches are not told of one revision in 16.
    case droppedEvent
    /// A read from memory gives the value that the last such read of the key has found.
    case staleRead

    #if KEYSPACE_MUTANTS
    private static let active: KeyspaceMutant? = getenv("KEYSPACE_MUTANT").flatMap {
        KeyspaceMutant(rawValue: String(cString: $0))
    }
    static func isOn(_ mutant: KeyspaceMutant) -> Bool { active == mutant }

    private static let found: Mutex<[[UInt8]: [UInt8]]> = Mutex([:])

    /// Notes a key's value, and returns the one that was noted before.
    static func earlierValue(of key: [UInt8], now value: [UInt8]) -> [UInt8]? {
        found.withLock { $0.updateValue(value, forKey: key) }
    }
    #else
    // A constant, so that the optimizer removes the checks.
    @inline(__always) static func isOn(_ mutant: KeyspaceMutant) -> Bool { false }
    #endif
}
