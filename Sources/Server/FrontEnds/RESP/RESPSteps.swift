// The commands whose steps each name one key. Their bytes stay in the parser's buffer, from where they go into the log.
// Inside MULTI, or in another database than 0, the same steps become a plan.
import KeyValue

/// What a command does to its keys, and where the bytes stand among its arguments. The first key is argument 1.
struct RESPSteps {
    enum Count {
        case one
        /// A step for each key and the value behind it.
        case pairs
        /// The key's value is read before the step.
        case oneAfterRead
    }

    let action: KeyStep.Action
    let shape: RESPShape
    /// The positions of the step's operand and of the value that it compares; 0 for none.
    private let operand: UInt32
    private let compared: UInt32
    private let count: Count

    init(_ action: KeyStep.Action, _ shape: RESPShape, operand: Int = 0, compared: Int = 0, count: Count = .one) {
        (self.action, self.shape, self.count) = (action, shape, count)
        (self.operand, self.compared) = (UInt32(operand), UInt32(compared))
    }

    /// Lends the steps of the parsed command. Unsafe: they are valid only during the call of `body`.
    func lend<Value>(from parser: RESPParser, _ body: (KeySteps) -> Value) -> Value {
        let total = count == .pairs ? parser.argumentCount / 2 : count == .one ? 1 : 2
        return parser.withArguments { arguments in
            withUnsafeTemporaryAllocation(of: KeyStep.self, capacity: total) { steps in
                for place in 0..<total {
                    let start = count == .pairs ? 2 * place : 0
                    let step = KeyStep(
                        count == .oneAfterRead && place == 0 ? .read(.records) : action, key: arguments[start + 1],
                        operand: operand == 0 ? .noBytes : arguments[start + Int(operand)],
                        compared: compared == 0 ? nil : arguments[Int(compared)])
                    steps.initializeElement(at: place, to: step)
                }
                return body(KeySteps(UnsafeBufferPointer(steps)))
            }
        }
    }

    func plan(_ parser: RESPParser) -> RESPPlan {
        RESPPlan(steps: lend(from: parser) { $0.all.map(\.owned) }, reply: shape.reply)
    }
}

/// How the result of a command's first step becomes its reply.
enum RESPShape {
    case ok
    /// +OK, or null if the condition did not hold.
    case put
    case number
    /// The value that the step has read, replaced or deleted.
    case value
    /// The bytes that the step gives.
    case bytes

    func reply(to outcome: RESPPlan.Outcome) -> RESPReply {
        guard let result = outcome.results.first else { return .mismatch }
        switch (self, result) {
        case (_, .failed(let failure)): return RESPReply(failure)
        case (.ok, _): return .ok
        case (.put, .put(let isWritten, _)): return isWritten ? .ok : .null
        case (.number, _): return result.number.map(RESPReply.integer) ?? .mismatch
        case (.value, .range), (.value, .put), (.value, .deleted): return RESPReply(valueOf: result.record)
        case (.bytes, .bytes(let bytes?)): return .bulk(bytes)
        default: return .mismatch
        }
    }
}
