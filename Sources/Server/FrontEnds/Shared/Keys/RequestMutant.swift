// Bugs that `Scripts/mutants --requests` plants, to measure the simulation of whole clusters. Without the compile flag
// REQUEST_MUTANTS every `isOn` is the constant false. A mutant must never be reachable in a build that serves data.
#if REQUEST_MUTANTS
import Glibc
#endif

/// A bug to plant.
enum RequestMutant: String {
    /// The deferred writes of a chain are proposed again in the reverse order.
    case reversedChain
    /// The memory that a request was granted after a wait never returns to the budget.
    case keptGrant

    #if REQUEST_MUTANTS
    private static let active: RequestMutant? = getenv("REQUEST_MUTANT").flatMap {
        RequestMutant(rawValue: String(cString: $0))
    }
    static func isOn(_ mutant: RequestMutant) -> Bool { active == mutant }
    #else
    // A constant, so that the optimizer removes the checks.
    @inline(__always) static func isOn(_ mutant: RequestMutant) -> Bool { false }
    #endif
}
