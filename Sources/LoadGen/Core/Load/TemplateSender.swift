// Repeats one operation with changing keys, in any protocol. The requests are encoded once, and only the digits of
// their keys are filled in, so that the generator is rarely the limit.
import Base

/// One request of an operation.
package struct RequestTemplate: Sendable {
    /// What the bytes are.
    package enum Form: Sendable {
        /// See ``Request/text(_:)``.
        case text
        /// The message of a gRPC call.
        case call(path: String)
        // For these, the bytes are the key.
        case get, delete, increment
        // For these, the value or the range's end follows the key.
        case put(valueBytes: Int)
        case scan(endBytes: Int, limit: Int)
    }

    /// As in redis-benchmark, it stands for a number of twelve digits.
    package static let placeholder: String = "__rand_int__"

    fileprivate let form: Form
    fileprivate let bytes: [UInt8]
    /// Where the placeholders begin.
    fileprivate let places: [Int]
    /// A smaller reply fails the operation, so that a read can't succeed without its values.
    fileprivate let replyBytesMin: Int

    package init(_ form: Form, _ bytes: [UInt8], replyBytesMin: Int = 0) {
        (self.form, self.bytes, self.replyBytesMin) = (form, bytes, replyBytesMin)
        places = bytes.ranges(of: Array(Self.placeholder.utf8)).map(\.lowerBound)
    }
}

/// Sends the requests of an operation one after the other, again and again.
package struct TemplateSender: LoopWorkload, Sendable {
    /// How the placeholders of an operation get their numbers.
    package enum Choice: Sendable {
        case eachAtRandom, oneAtRandom
        /// One number, which counts up from 0. The load ends when each was used.
        case oneInOrder
    }

    private let requests: [RequestTemplate]
    private let keys: Int
    private let choice: Choice
    private var random: SeededRandom
    private var begun: Int = 0
    /// For each client, its current request and the source of its numbers.
    private var operations: [(request: Int, number: UInt64)]

    /// - Parameter keys: the numbers are below it.
    package init(
        _ requests: [RequestTemplate], keys: Int, choice: Choice = .eachAtRandom, clients: Range<Int>, seed: UInt64
    ) {
        (self.requests, self.keys, self.choice) = (requests, keys, choice)
        random = SeededRandom(seed: seed, stream: UInt64(clients.lowerBound))
        operations = Array(repeating: (0, 0), count: clients.count)
    }

    package var scratchBytes: Int { requests.map(\.bytes.count).max() ?? 0 }
    package var isExhausted: Bool { choice == .oneInOrder && begun == keys }

    package mutating func begin(_ client: Int, due: UInt64) -> Int {
        operations[client] = (0, choice == .oneInOrder ? UInt64(begun) : random.next())
        begun += 1
        return 0
    }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let template = requests[operations[client].request]
        scratch.copyBytes(from: template.bytes)
        var number = operations[client].number
        for place in template.places {
            var rest = number % UInt64(keys)
            for index in (place..<place + RequestTemplate.placeholder.utf8.count).reversed() {
                (scratch[index], rest) = (UInt8(ascii: "0") + UInt8(rest % 10), rest / 10)
            }
            if choice == .eachAtRandom { number = SeededRandom.mix(number) }
        }
        let bytes = UnsafeRawBufferPointer(rebasing: scratch[..<template.bytes.count])
        switch template.form {
        case .text: return .text(Array(bytes))
        case .call(let path): return .call(path: path, message: Array(bytes))
        case .get: return .get(key: bytes)
        case .delete: return .delete(keys: bytes, keyBytes: bytes.count)
        case .increment: return .increment(key: bytes)
        case .put(let valueBytes):
            let (key, value) = Self.split(bytes, endingWith: valueBytes)
            return .put(key: key, value: value)
        case .scan(let endBytes, let limit):
            let (key, end) = Self.split(bytes, endingWith: endBytes)
            return .scan(key: key, end: end, limit: limit)
        }
    }

    private static func split(
        _ bytes: UnsafeRawBufferPointer, endingWith count: Int
    ) -> (UnsafeRawBufferPointer, UnsafeRawBufferPointer) {
        (UnsafeRawBufferPointer(rebasing: bytes.dropLast(count)), UnsafeRawBufferPointer(rebasing: bytes.suffix(count)))
    }

    package mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        let bytes: Int =
            switch reply {
            case .value(let value): value.count
            case .values(let values): values.reduce(0) { $0 + $1.count }
            default: 0
            }
        guard bytes >= requests[operations[client].request].replyBytesMin else { return .mismatch }
        operations[client].request += 1
        return operations[client].request < requests.count ? .continues : .done
    }

    package func abandon(_ client: Int, mayBeApplied: Bool) {}

    /// Runs it over new connections.
    /// - Parameter atEdge: called when the window begins, and when it ends.
    package mutating func run(_ plan: LoopPlan, to route: Route, atEdge: () -> Void) throws(LoadGenError) -> LoopResult
    {
        let wire = try route.open(clients: plan.clients, giveUpSeconds: plan.giveUpSeconds)
        defer { wire.close() }
        return try LoadLoop.run(plan, &self, over: wire, atEdge: atEdge)
    }
}
