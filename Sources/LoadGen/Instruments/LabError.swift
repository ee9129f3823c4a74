// Errors of a measurement, with messages that a user can act on.

internal import Glibc

/// A failure of the lab itself, not of the system under test.
public struct LabError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What happened and what to do.
    public var description: String

    /// Creates an error with a message for the user.
    public init(_ description: String) {
        self.description = description
    }

    /// A failed system call on `subject`, with errno's text.
    public init(_ call: String, _ subject: String, errno code: Int32) {
        description = "\(call) \(subject): \(String(cString: strerror(code)))"
    }
}
