// Release builds don't check exclusive access at run time. A package can't say so for its dependencies, and SwiftNIO's
// checks cost a few per cent of a request. See Docs/Decisions/0025-how-the-programs-are-linked.md.
import Glibc

package enum ExclusivityChecks {
    /// Turns the checks off in a release build. A runtime that does not export its switch keeps them.
    package static func endInRelease() {
        #if !DEBUG
        // Unsafe: the symbol is the runtime's own Boolean for this purpose. An access that has begun ends as usual.
        dlsym(nil, "_swift_disableExclusivityChecking")?.storeBytes(of: true, as: Bool.self)
        #endif
    }
}
