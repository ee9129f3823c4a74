// A load on etcd's v3 API. Its clients and watchers run on one thread, and every answer and event is checked. etcd and
// Strata get the same requests. The load's phases run one after another on the same keys.
import Base
import Foundation
import LabKit
import StrataProtocol
import SwiftProtobuf

package final class EtcdLoad {
    /// The run fails when the servers send no answer and no event for this long.
    static let timeoutNanoseconds: UInt64 = 10_000_000_000
    static let silence: LoadGenError = .cluster("no answer within 10 s")
    private static let tickNanoseconds: UInt64 = 10_000_000
    private static let keysPerDelete: Int = 1000

    package let shape: EtcdShape
    private let connect: (_ connections: Int) throws -> any EtcdChannel
    private var channel: any EtcdChannel
    private var calls: EtcdCalls

    package convenience init(_ shape: EtcdShape, endpoints: [SocketAddress]) throws(LoadGenError) {
        try self.init(shape) { try EtcdConnections(endpoints, count: $0) }
    }

    init(_ shape: EtcdShape, connect: @escaping (Int) throws -> any EtcdChannel) throws(LoadGenError) {
        precondition(shape.keys >= max(shape.clients, shape.kinds), "each client and each kind needs a key")
        self.shape = shape
        self.connect = connect
        channel = try Self.attempt { try connect(shape.callConnections + shape.watchStreams) }
        calls = EtcdCalls(shape)
    }

    /// Answers that contradict what was acknowledged.
    package var wrongAnswers: EtcdFindings { calls.ledger.findings }
    /// Events that were lost, repeated or wrong.
    package var wrongEvents: EtcdFindings { calls.watchers?.findings ?? EtcdFindings() }

    /// The tag of the first stream of watchers. Lower tags belong to the clients, and to the extra client for lists.
    private var firstStream: Int { shape.clients + 1 }

    /// Writes each key once. This comes before all other phases.
    package func createKeys(live: LiveCounters? = nil) throws(LoadGenError) {
        _ = try run(EtcdPhase(.create, .operations(shape.keys)), live: live)
    }

    /// Creates the watchers, which follow all later writes.
    package func watch() throws(LoadGenError) {
        var new = EtcdWatchers(shape, after: calls.ledger.revision)
        try Self.attempt {
            for stream in 0..<shape.watchStreams {
                try channel.stream(
                    "/etcdserverpb.Watch/Watch", new.requests(of: stream), on: shape.callConnections + stream,
                    tag: firstStream + stream)
            }
            let deadline = channel.now() + Self.timeoutNanoseconds
            while new.unconfirmed > 0 {
                try Interruption.check()
                guard channel.now() < deadline else { throw Self.silence }
                try channel.exchange(until: channel.now() + Self.tickNanoseconds) { tag, answer in
                    try new.receive(answer.message(), on: tag - firstStream) { _ in }
                }
            }
        }
        calls.follow(with: new)
    }

    /// Lists all keys on new connections, without watchers. Differences from the ledger are added to `wrongAnswers`.
    package func readBack(live: LiveCounters? = nil) throws(LoadGenError) {
        calls.follow(with: nil)
        channel = try Self.attempt { try connect(shape.callConnections) }
        let deadline = channel.now() + Self.timeoutNanoseconds
        // Members that have just started may refuse at first.
        while let error = try run(EtcdPhase(.list, .operations(shape.kinds)), live: live).firstError {
            guard channel.now() < deadline else { throw .cluster("the keys could not be read back: \(error)") }
        }
    }

    /// Deletes the keys on a new connection, also after a failure or an interruption. No phase may follow.
    package func removeKeys() throws(LoadGenError) {
        try Self.attempt {
            channel = try connect(1)
            for kind in 0..<shape.kinds {
                for place in stride(from: 0, through: (calls.created - 1) / shape.kinds, by: Self.keysPerDelete) {
                    var request: Etcdserverpb_DeleteRangeRequest = Etcdserverpb_DeleteRangeRequest()
                    request.key = Data(shape.text(shape.key(of: kind, at: place)))
                    request.rangeEnd = Data(shape.text(shape.key(of: kind, at: place + Self.keysPerDelete)))
                    let _: Etcdserverpb_DeleteRangeResponse = try channel.ask("/etcdserverpb.KV/DeleteRange", request)
                }
            }
        }
    }

    /// Runs a phase until its last answer and its last event have come.
    /// - Parameter atEdge: called when the window begins, and when it ends.
    package func run(
        _ phase: EtcdPhase, live: LiveCounters? = nil, atEdge: () -> Void = {}
    ) throws(LoadGenError) -> EtcdOutcome {
        var plan = LoopPlan(clients: shape.clients, pace: phase.pace)
        switch phase.length {
        case .operations(let count): calls.beginPhase(phase.operation, count: count)
        case .time(let warmup, let seconds):
            calls.beginPhase(phase.operation, count: .max)
            (plan.warmupSeconds, plan.windowSeconds, plan.onInterruption) = (warmup, seconds, .endWindow)
        }
        plan.besidePerSecond = phase.listsPerSecond
        plan.silenceSeconds = Double(Self.timeoutNanoseconds) / 1e9
        let wire = EtcdWire(channel, connections: shape.callConnections, clients: firstStream)
        let result = try LoadLoop.run(plan, &calls, over: wire, live: live ?? LiveCounters(), atEdge: atEdge)
        // After an interruption, events are still on their way.
        if !Interruption.isRequested { calls.auditWatchers() }
        let window = result.all.window
        let empty = LoopTally(window: window, isPaced: false)
        let end = max(min(result.ended, window.upperBound), window.lowerBound + 1)
        return EtcdOutcome(
            calls: result.all, lists: result.beside ?? empty, events: calls.events ?? empty,
            windowSeconds: Double(end - window.lowerBound) / 1e9, firstError: result.firstError)
    }

    static func attempt<Value>(_ body: () throws -> Value) throws(LoadGenError) -> Value {
        do {
            return try body()
        } catch {
            throw error as? LoadGenError ?? .cluster("\(error)")
        }
    }
}
