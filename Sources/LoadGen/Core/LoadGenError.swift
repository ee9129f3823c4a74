// LoadGen's errors and exit codes.

/// A failure that ends the run.
package enum LoadGenError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The command line is wrong.
    case usage(String)
    /// The system under test could not be started or reached, or behaves as it must not.
    case cluster(String)
    /// LoadGen itself could not do its work.
    case failed(String)
    /// The user asked to stop.
    case interrupted

    package var description: String {
        switch self {
        case .usage(let message), .cluster(let message), .failed(let message): message
        case .interrupted: "interrupted"
        }
    }

    /// Evaluates a call into a lower module, and turns that module's error into ours: by default, into `failed`.
    package static func wrapping<Value>(
        _ value: @autoclosure () throws -> Value, as convert: (any Error) -> LoadGenError = { .failed("\($0)") }
    ) throws(LoadGenError) -> Value {
        do {
            return try value()
        } catch {
            throw convert(error)
        }
    }

    package var exitCode: ExitStatus {
        switch self {
        case .usage: .usage
        case .cluster, .failed: .failed
        case .interrupted: .interrupted
        }
    }
}

/// LoadGen's exit codes.
package enum ExitStatus: Int32 {
    case success = 0
    /// Any failure without a status of its own.
    case failed = 1
    case usage = 2
    /// An acknowledged write is missing or wrong.
    case dataLost = 3
    /// The run is not valid and `--strict` was given.
    case invalid = 4
    /// With `--fail-if-slower`, the comparison is too noisy or not valid.
    case undecided = 5
    /// A --threshold was missed, or a side is slower than `--fail-if-slower` allows.
    case thresholdMissed = 99
    case interrupted = 130
}
