// Makes a node shrink again after a peak, for example after many connections have closed.
import Foundation
import Memory

/// Memory that the process has freed and that `malloc` still holds.
package enum FreedMemory {
    /// Has it returned to the kernel in the background, unless the operator has chosen in `MALLOC_CONF`.
    package static func returnInBackground() {
        let chosen = ProcessInfo.processInfo.environment["MALLOC_CONF"] ?? ""
        if !chosen.contains("background_thread:") { MallocPurging.start() }
    }
}
