// The error of a `Server` command: an exit status, and a one-line message that names the problem and often the remedy.

/// A command that failed.
package struct CommandError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of failure, which decides the exit status.
    package enum Kind: Hashable, Sendable {
        /// The command line is wrong: exit status 64 (EX_USAGE), as ArgumentParser does.
        case usage
        /// The command line is right and the operation failed: exit status 1.
        case failed
        /// Nothing is damaged, but a log ends with an interrupted write: exit status 3.
        case torn

        package var exitStatus: Int32 {
            switch self {
            case .usage: 64
            case .failed: 1
            case .torn: 3
            }
        }
    }

    package var kind: Kind
    /// The message: one line, without a full stop.
    package var description: String

    package static func usage(_ message: String) -> CommandError {
        CommandError(kind: .usage, description: message)
    }

    package static func torn(_ message: String) -> CommandError {
        CommandError(kind: .torn, description: message)
    }

    package static func failed(_ message: String) -> CommandError {
        CommandError(kind: .failed, description: message)
    }
}
