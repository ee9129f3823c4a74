// Bugs that `Scripts/mutants --keys` plants, to measure the simulator and `LoadGen chaos`. Without the compile flag
// KEYSPACE_MUTANTS every `isOn` is the constant false. A mutant must never be reachable in a build that serves data.
#if KEYSPACE_MUTANTS
import Glibc
#endif

/// A bug to plant.
enum KeyspaceMutant: String {
    /// A comparison for an equal mod revision also holds for an earlier revision of the key.
    case staleCompare
    /// Watches are not told of one revision in 16.
    case droppedEvent

    #if KEYSPACE_MUTANTS
    private static let active: KeyspaceMutant? = getenv("KEYSPACE_MUTANT").flatMap {
        KeyspaceMutant(rawValue: String(cString: $0))
    }
    static func isOn(_ mutant: KeyspaceMutant) -> Bool { active == mutant }
    #else
    // A constant, so that the optimizer removes the checks.
    @inline(__always) static func isOn(_ mutant: KeyspaceMutant) -> Bool { false }
    #endif
}
