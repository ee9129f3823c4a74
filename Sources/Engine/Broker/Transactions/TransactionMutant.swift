// Bugs that `Scripts/mutants --transactions` plants, to measure the simulator. Without the compile flag
// TRANSACTION_MUTANTS every `isOn` is the constant false. A mutant must never be reachable in a build that serves data.
#if TRANSACTION_MUTANTS
import Glibc
#endif

/// A bug to plant.
enum TransactionMutant: String {
    /// A leader acknowledges one marker in eight without writing it.
    case lostMarker
    /// When a transaction ends, the stable offset moves to the newest open one.
    case earlyStableOffset

    #if TRANSACTION_MUTANTS
    private static let active: TransactionMutant? = getenv("TRANSACTION_MUTANT").flatMap {
        TransactionMutant(rawValue: String(cString: $0))
    }
    static func isOn(_ mutant: TransactionMutant) -> Bool { active == mutant }
    #else
    // A constant, so that the optimizer removes the checks.
    @inline(__always) static func isOn(_ mutant: TransactionMutant) -> Bool { false }
    #endif
}
