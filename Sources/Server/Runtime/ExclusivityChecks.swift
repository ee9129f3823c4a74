// Release builds don't check exclusive access at run time. A package can't say so for its dependencies, and SwiftNIO's
// checks cost a few per cent of a request. See Docs/Decisions/0025-how-the-programs-are-linked.md.
import CSwiftRuntime

package enum ExclusivityChecks {
    /// Turns the checks off in a release build. A runtime without such a switch keeps them.
    package static func endInRelease() {
        #if !DEBUG
        strata_end_exclusivity_checks()
        #endif
    }
}
