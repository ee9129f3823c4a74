// The answer to one command of a proposal whose commands are answered one by one.

/// What one command gave.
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

extension Proposal {
    /// Creates a proposal whose `operations` commands each get an answer of their own, with bytes.
    ///
    /// It needs at least ``FeatureLevel/keyspace``, because an older leader can't send such answers to a follower.
    package init(
        payload: [UInt8], operations: UInt32, requiredLevel: UInt32,
        answers: @escaping @Sendable (Result<[CommandAnswer], RequestError>) -> Void
    ) {
        self.init(payload: payload, operations: operations, requiredLevel: requiredLevel) { result in
            answers(
                result.map { first in (0..<UInt64(operations)).map { CommandAnswer(result: .success(first &+ $0)) } })
        }
        eachCompletion = answers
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
