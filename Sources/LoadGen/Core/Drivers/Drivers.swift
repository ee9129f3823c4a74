// A driver carries a key-value workload to one system by one protocol. Workloads write their requests and read their
// replies in the Redis protocol. The other drivers translate both, so keys, values and checks are the same everywhere.
package import Foundation

/// One way to put and get keys.
package protocol KeyValueDriver: Sendable {
    /// Runs the plan's clients in a closed loop, and blocks the calling thread until they are done.
    func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload>
}

/// Sends a workload's bytes as they are: to Redis, or to Strata's RESP listener.
package struct RESPDriver: KeyValueDriver {
    package func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        try ClosedLoop.run(plan, workload, live: LiveCounters())
    }

    package init() {}
}

/// A request, whatever protocol carries it.
enum KeyRequest: Hashable, Sendable {
    case put(key: Data, value: Data)
    case get(key: Data)

    /// - Precondition: `bytes` are a `SET` or a `GET`.
    init(resp bytes: UnsafeRawBufferPointer) {
        // Behind `*3\r\n`, each word looks like a reply.
        var rest = UnsafeRawBufferPointer(rebasing: bytes[4...])
        var words: [UnsafeRawBufferPointer] = []
        words.reserveCapacity(3)
        while case .reply(let word) = RESPParser.parse(rest) {
            words.append(word.payload)
            rest = UnsafeRawBufferPointer(rebasing: rest[word.byteCount...])
        }
        self = words.count == 3 ? .put(key: Data(words[1]), value: Data(words[2])) : .get(key: Data(words[1]))
    }
}

/// The answer to a ``KeyRequest``.
package enum KeyAnswer: Hashable, Sendable {
    case stored
    case found(Data)
    case missing

    /// Calls `body` with the same answer in RESP.
    func withReply<Value>(_ body: (RESPReply) -> Value) -> Value {
        let (kind, payload): (RESPReply.Kind, Data) =
            switch self {
            case .stored: (.status, Data())
            case .found(let value): (.bulk, value)
            case .missing: (.null, Data())
            }
        return payload.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
            body(RESPReply(kind: kind, payload: bytes, byteCount: bytes.count))
        }
    }
}

extension ClosedLoopWorkload {
    /// The client's current request.
    /// - Precondition: the workload only sends `SET` and `GET`.
    func keyRequest(_ client: Int) -> KeyRequest {
        withUnsafeTemporaryAllocation(byteCount: requestBytesMax, alignment: 16) { buffer in
            let count = compose(client, into: buffer)
            return KeyRequest(resp: UnsafeRawBufferPointer(rebasing: buffer[..<count]))
        }
    }

    /// Completes the client's current request. False when the answer does not fit the request.
    package mutating func complete(_ client: Int, with answer: KeyAnswer) -> Bool {
        answer.withReply { complete(client, $0) }
    }
}
