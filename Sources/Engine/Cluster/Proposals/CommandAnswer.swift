// The answer to one command of a proposal whose commands are answered one by one.

/// The outcome of one command of a proposal.
package struct CommandAnswer: Hashable, Sendable {
    /// A number, or the reason why this command alone failed.
    package var result: Result<UInt64, RequestError>
    /// See ``StateMachine/answerBytes``.
    package var bytes: [UInt8]

    /// Creates an answer.
    package init(result: Result<UInt64, RequestError>, bytes: [UInt8] = []) {
        self.result = result
        self.bytes = bytes
    }
}

extension AppliedEntry {
    /// The result of the command at a position.
    func result(at position: UInt64) -> Result<UInt64, RequestError> {
        Int(position) < answers.count ? answers[Int(position)] : result.map { $0 + position }
    }

    /// The answers of `count` commands from a position on.
    func answers(from first: UInt64, count: UInt32) -> [CommandAnswer] {
        (first..<first + UInt64(count)).map { position in
            CommandAnswer(
                result: result(at: position), bytes: Int(position) < answerBytes.count ? answerBytes[Int(position)] : []
            )
        }
    }
}
