// The error of this module. Callers put the name of the flag, the variable or the key before its message.

/// Why a typed value or a saved file can't be read.
package struct InputError: Error, Hashable, Sendable, CustomStringConvertible {
    /// One sentence that names the cause, without a full stop.
    package let description: String

    package init(_ description: String) {
        self.description = description
    }
}
