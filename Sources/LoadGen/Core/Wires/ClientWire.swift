// Sends key requests through the Swift client, for a cluster that has no RESP listener. This file also has the mailbox
// through which a client library's threads answer the load's thread.
import Base
import Dispatch
import StrataClient
import Synchronization

/// Collects answers from any thread. The requests in flight bound their number.
final class Mailbox<Answer: Sendable>: Sendable {
    private struct State {
        var answers: [(answer: Answer, time: UInt64)] = []
        var isAwaited: Bool = false
    }

    private let state: Mutex<State> = Mutex(State())
    private let arrival: DispatchSemaphore = DispatchSemaphore(value: 0)

    func post(_ answer: Answer) {
        let now = MonotonicClock.now()
        let wakes = state.withLock { state in
            state.answers.append((answer, now))
            defer { state.isAwaited = false }
            return state.isAwaited
        }
        if wakes { arrival.signal() }
    }

    /// Returns the answers that have come. Without any, it waits for one until `deadline`.
    func drain(until deadline: UInt64) -> [(answer: Answer, time: UInt64)] {
        let now = MonotonicClock.now()
        let waits = state.withLock { state in
            state.isAwaited = state.answers.isEmpty && now < deadline
            return state.isAwaited
        }
        if waits { _ = arrival.wait(timeout: .now() + .nanoseconds(Int(clamping: deadline - now))) }
        return state.withLock { state in
            defer { (state.answers, state.isAwaited) = ([], false) }
            return state.answers
        }
    }
}

extension Reply {
    /// The client has already tried again where that is safe.
    init(_ error: ClientError) {
        self = error.code == .unknown || error.code == .closed ? .unknown("\(error)") : .refused("\(error)")
    }
}

final class ClientWire: Wire {
    private enum Outcome {
        case stored
        case read([UInt8]?)
        case failed(ClientError)
    }

    private let strata: StrataClient
    private let mailbox: Mailbox<(client: Int, ticket: UInt64, outcome: Outcome)> = Mailbox()
    /// By client, the number of the request in flight.
    private var tickets: [Int: UInt64] = [:]
    private var nextTicket: UInt64 = 0

    init(_ endpoints: [String], timeoutSeconds: Double) throws(LoadGenError) {
        let options = ClientOptions(requestTimeout: .seconds(timeoutSeconds))
        strata = try ClusterAccess.current.connect(endpoints, options: options)
    }

    func send(_ request: Request, of client: Int, isRetry: Bool) throws {
        let perform: @Sendable (StrataClient) async throws(ClientError) -> Outcome
        switch request {
        case .get(let bytes):
            perform = { [key = Array(bytes)] strata throws(ClientError) in .read(try await strata.get(key)) }
        case .put(let bytes, let content, 0):
            perform = { [key = Array(bytes), value = Array(content)] strata throws(ClientError) in
                _ = try await strata.put(key, value)
                return .stored
            }
        case .delete(let bytes, let keyBytes) where bytes.count == keyBytes:
            perform = { [key = Array(bytes)] strata throws(ClientError) in
                _ = try await strata.delete(key)
                return .stored
            }
        case .increment(let bytes):
            perform = { [key = Array(bytes)] strata throws(ClientError) in
                _ = try await strata.increment(key)
                return .stored
            }
        default: throw LoadGenError.usage("this operation needs the servers' RESP listener")
        }
        nextTicket += 1
        tickets[client] = nextTicket
        Task { [strata, mailbox, ticket = nextTicket] in
            do throws(ClientError) {
                mailbox.post((client, ticket, try await perform(strata)))
            } catch {
                mailbox.post((client, ticket, .failed(error)))
            }
        }
    }

    func exchange(until deadline: UInt64, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        for ((client, ticket, outcome), time) in mailbox.drain(until: deadline) where tickets[client] == ticket {
            switch outcome {
            case .stored: try answer(client, .stored(), time)
            case .read(nil): try answer(client, .missing, time)
            case .read(let value?): try value.withUnsafeBytes { try answer(client, .value($0), time) }
            case .failed(let error): try answer(client, Reply(error), time)
            }
        }
    }

    func cancel(_ client: Int) { tickets[client] = nil }

    func close() { try? Blocking.run { [strata] in await strata.close() } }
}
