// A load on etcd's v3 API: clients and watchers on one thread, whose every answer and event is checked. It knows no
// system by name, so etcd and Strata get the same requests. Its phases follow each other on the same keys.
import Base
import Foundation
import LabKit
import StrataProtocol
import SwiftProtobuf

package final class EtcdLoad {
    /// A client's current operation.
    private struct Call {
        var operation: EtcdPhase.Operation = .get
        /// Of a page, its first key.
        var key: Int = 0
        var write: UInt32 = 0
        var begun: UInt64 = 0
        /// The ledger's revision when it began.
        var floor: UInt64 = 0
        /// Of a list, the revision of its first page.
        var revision: UInt64 = 0
        var isRepeated: Bool = false
    }

    /// The state of one phase.
    private struct Run {
        let phase: EtcdPhase
        let live: LiveCounters?
        let window: Range<UInt64>
        var operationsLeft: Int
        var schedule: ArrivalSchedule?
        var listSchedule: ArrivalSchedule?
        var idle: [Int]
        var isListing: Bool = false
        /// Clients whose operation goes on with another call, and when.
        var waiting: [(client: Int, until: UInt64)] = []
        var open: Int = 0
        /// When a good answer last came, or none was due.
        var lastProgress: UInt64
        var outcome: EtcdOutcome = EtcdOutcome()
    }

    /// How long the servers may leave all calls and events unanswered.
    static let patienceNanoseconds: UInt64 = 10_000_000_000
    static let silence: LoadGenError = .cluster("no answer within 10 s")
    private static let tickNanoseconds: UInt64 = 10_000_000
    private static let retryPauseNanoseconds: UInt64 = 50_000_000
    /// Operations that are due but find no free client until this long after the window count as failed.
    private static let graceNanoseconds: UInt64 = 1_000_000_000
    /// Writers wait while the watchers are so many writes behind, so a rate is one that the watchers can follow.
    private static let writesAheadMax: Int = 1000
    /// The beginnings of so many writes are kept for the delays of their events.
    private static let writesTimed: Int = 1 << 20
    private static let keysPerDelete: Int = 1000
    /// UNKNOWN, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED and UNAVAILABLE may pass. Any other status ends the load.
    private static let passingStatuses: Set<String> = ["2", "4", "8", "14"]

    package let shape: EtcdShape
    private let connect: (_ connections: Int) throws -> any EtcdChannel
    private var channel: any EtcdChannel
    private var ledger: EtcdLedger
    private var watchers: EtcdWatchers?
    /// One for each client, and the last for the lists beside them. Higher tags are streams of watchers.
    private var calls: [Call]
    private var random: SeededRandom
    private var writes: UInt32 = 0
    private var writeTimes: [UInt64] = []
    private var created: Int = 0
    private var listed: Int = 0

    package convenience init(_ shape: EtcdShape, endpoints: [SocketAddress]) throws(LoadGenError) {
        try self.init(shape) { try EtcdConnections(endpoints, count: $0) }
    }

    init(_ shape: EtcdShape, connect: @escaping (Int) throws -> any EtcdChannel) throws(LoadGenError) {
        precondition(shape.keys >= max(shape.clients, shape.kinds), "each client and each kind needs a key")
        self.shape = shape
        self.connect = connect
        channel = try Self.attempt { try connect(shape.callConnections + shape.watchStreams) }
        ledger = EtcdLedger(shape)
        calls = Array(repeating: Call(), count: shape.clients + 1)
        random = SeededRandom(seed: shape.codec.seed)
    }

    /// Answers that contradict what was acknowledged.
    package var wrongAnswers: EtcdFindings { ledger.findings }
    /// Events that were lost, repeated or wrong.
    package var wrongEvents: EtcdFindings { watchers?.findings ?? EtcdFindings() }

    /// Writes each key once. This comes before all other phases.
    package func createKeys(live: LiveCounters? = nil) throws(LoadGenError) {
        _ = try run(EtcdPhase(.create, .operations(shape.keys)), live: live)
    }

    /// Creates the watchers, which follow all later writes.
    package func watch() throws(LoadGenError) {
        var new: EtcdWatchers = EtcdWatchers(shape, after: ledger.revision)
        try Self.attempt {
            for stream in 0..<shape.watchStreams {
                try channel.stream(
                    "/etcdserverpb.Watch/Watch", new.requests(of: stream), on: shape.callConnections + stream,
                    tag: calls.count + stream)
            }
            let deadline: UInt64 = channel.now() + Self.patienceNanoseconds
            while new.unconfirmed > 0 {
                try Interruption.check()
                guard channel.now() < deadline else { throw Self.silence }
                try channel.exchange(until: channel.now() + Self.tickNanoseconds) { tag, answer in
                    try new.receive(answer.message(), on: tag - calls.count) { _ in }
                }
            }
        }
        watchers = new
        writeTimes = Array(repeating: 0, count: Self.writesTimed)
    }

    /// Lists all keys on new connections, without watchers. Adds to `wrongAnswers` what differs from the ledger.
    package func readBack(live: LiveCounters? = nil) throws(LoadGenError) {
        watchers = nil
        channel = try Self.attempt { try connect(shape.callConnections) }
        let deadline: UInt64 = channel.now() + Self.patienceNanoseconds
        // Members that have just started may refuse at first.
        while let error: String = try run(EtcdPhase(.list, .operations(shape.kinds)), live: live).firstError {
            guard channel.now() < deadline else { throw .cluster("the keys could not be read back: \(error)") }
        }
    }

    /// Deletes the keys on a new connection, also after a failure or an interruption. No phase may follow.
    package func removeKeys() throws(LoadGenError) {
        try Self.attempt {
            channel = try connect(1)
            for kind in 0..<shape.kinds {
                for place in stride(from: 0, through: (created - 1) / shape.kinds, by: Self.keysPerDelete) {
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
        var run: Run = start(phase, live: live)
        var edges: ArraySlice<UInt64> = [run.window.lowerBound, run.window.upperBound]
        try Self.attempt {
            while true {
                try Interruption.check()
                let now: UInt64 = channel.now()
                while let edge: UInt64 = edges.first, edge <= now {
                    edges.removeFirst()
                    atEdge()
                }
                if run.open == 0, watchers?.undelivered ?? 0 <= 0 {
                    run.lastProgress = now
                    let isOverdue: Bool = run.schedule.map { $0.due < run.window.upperBound } ?? false
                    if run.operationsLeft == 0 || (edges.isEmpty && !isOverdue) { return }
                } else if now > run.lastProgress + Self.patienceNanoseconds {
                    // If only events are missing, the audit names them.
                    if run.open == 0 { return }
                    throw run.outcome.firstError.map { LoadGenError.cluster("\(Self.silence): \($0)") } ?? Self.silence
                }
                try beginCalls(&run, now: now)
                try channel.exchange(until: nextWake(run, now: now)) { try handle($1, tag: $0, &run) }
                live?.show(run.outcome.calls.latencies)
            }
        }
        for _ in edges { atEdge() }
        watchers?.audit()
        let end: UInt64 = max(min(channel.now(), run.window.upperBound), run.window.lowerBound + 1)
        run.outcome.windowSeconds = Double(end - run.window.lowerBound) / 1e9
        return run.outcome
    }

    private func start(_ phase: EtcdPhase, live: LiveCounters?) -> Run {
        let now: UInt64 = channel.now()
        var (window, operations): (Range<UInt64>, Int) = (now..<UInt64.max, Int.max)
        switch phase.length {
        case .operations(let count): operations = count
        case .time(let warmup, let seconds):
            window = now + UInt64(warmup * 1e9)..<now + UInt64((warmup + seconds) * 1e9)
        }
        return Run(
            phase: phase, live: live, window: window, operationsLeft: operations,
            schedule: phase.pace.map { ArrivalSchedule($0.arrivals, perSecond: $0.perSecond, start: now) },
            listSchedule: phase.listsPerSecond.map { ArrivalSchedule(.uniform, perSecond: $0, start: now) },
            idle: Array((0..<shape.clients).reversed()), lastProgress: now)
    }

    private func nextWake(_ run: Run, now: UInt64) -> UInt64 {
        let due: UInt64 = run.schedule?.due ?? 0
        return due > now ? min(due, now + Self.tickNanoseconds) : now + Self.tickNanoseconds
    }

    // MARK: calls

    private func beginCalls(_ run: inout Run, now: UInt64) throws {
        for entry in run.waiting where entry.until <= now { try send(entry.client) }
        run.waiting.removeAll { $0.until <= now }
        let end: UInt64 = run.window.upperBound
        if now < end, !run.isListing, let due: UInt64 = run.listSchedule?.due, due <= now {
            run.listSchedule?.advance()
            run.isListing = true
            run.open += 1
            try begin(.list, by: shape.clients, at: now)
        }
        while let due: UInt64 = run.schedule?.due, due < end, now > end, now - end > Self.graceNanoseconds {
            run.schedule?.advance()
            run.outcome.calls.counts.error += 1
            run.outcome.firstError = run.outcome.firstError ?? "no client was free for what was due"
        }
        guard watchers?.undelivered ?? 0 <= Self.writesAheadMax * shape.watchers(of: 0) else { return }
        while run.operationsLeft > 0, let client: Int = run.idle.last {
            let due: UInt64 = run.schedule?.due ?? now
            guard due <= now, due < end else { return }
            run.schedule?.advance()
            run.idle.removeLast()
            run.operationsLeft -= 1
            run.open += 1
            try begin(run.phase.operation, by: client, at: due)
        }
    }

    private func begin(_ operation: EtcdPhase.Operation, by client: Int, at time: UInt64) throws {
        var call: Call = Call(operation: operation, begun: time, floor: ledger.revision)
        switch operation {
        case .get: call.key = random.below(shape.keys)
        case .page, .list:
            call.key = shape.key(of: listed % shape.kinds, at: 0)
            listed += 1
        case .create, .put, .compareAndSet:
            call.key = ledger.reserve(from: operation == .create ? created : random.below(shape.keys))
            if operation == .create { created += 1 }
            writes &+= 1
            call.write = writes
            if !writeTimes.isEmpty { writeTimes[Int(writes) % Self.writesTimed] = time }
        }
        calls[client] = call
        try send(client)
    }

    private func send(_ client: Int) throws {
        let call: Call = calls[client]
        let (path, message): (String, [UInt8]) =
            switch call.operation {
            case .put: ("/etcdserverpb.KV/Put", shape.put(call.key, write: call.write))
            case .create, .compareAndSet:
                (
                    "/etcdserverpb.KV/Txn",
                    shape.compareAndSet(call.key, write: call.write, revision: ledger.modRevision(of: call.key))
                )
            case .get: ("/etcdserverpb.KV/Range", shape.get(call.key))
            case .page, .list: ("/etcdserverpb.KV/Range", shape.page(from: call.key, revision: call.revision))
            }
        try channel.call(path, message, on: client % shape.callConnections, tag: client)
    }

    // MARK: answers

    private func handle(_ answer: GRPCSession.Answer, tag: Int, _ run: inout Run) throws {
        let now: UInt64 = channel.now()
        if tag < calls.count, case .refusal(let status, let reason) = answer, Self.passingStatuses.contains(status) {
            return try fail(tag, reason, &run, now: now)
        }
        let message: UnsafeRawBufferPointer = try answer.message()
        run.lastProgress = now
        guard tag >= calls.count else { return try complete(tag, message, &run, now: now) }
        let window: Range<UInt64> = run.window
        try watchers?.receive(message, on: tag - calls.count) { write in
            let begun: UInt64 = writes &- write < Self.writesTimed ? writeTimes[Int(write) % Self.writesTimed] : 0
            run.outcome.events.record(from: begun, to: now, in: window)
        }
    }

    private func complete(_ client: Int, _ message: UnsafeRawBufferPointer, _ run: inout Run, now: UInt64) throws {
        let call: Call = calls[client]
        switch call.operation {
        case .create, .put, .compareAndSet:
            let result: EtcdWriteResult = try EtcdWriteResult(message, isTransaction: call.operation != .put)
            let revision: UInt64? = ledger.complete(
                call.key, write: call.write, floor: call.floor, isRepeated: call.isRepeated, result)
            if let revision { watchers?.expect(call.key, at: revision) }
        case .get, .page, .list:
            let page: EtcdPage = try EtcdPage(message)
            let next: Int? = ledger.check(
                page, from: call.key, isSingle: call.operation == .get, asked: call.revision,
                floor: call.revision > 0 ? 0 : call.floor)
            if call.operation == .list, let next {
                calls[client].key = next
                if call.revision == 0 { calls[client].revision = page.revision }
                return run.waiting.append((client, now))
            }
        }
        let window: Range<UInt64> = run.window
        if client == shape.clients {
            run.outcome.lists.record(from: call.begun, to: now, in: window)
        } else {
            run.outcome.calls.record(from: call.begun, to: now, in: window)
            run.live?.add(ok: 1)
            run.live?.record(now - min(now, call.begun))
        }
        release(client, &run)
    }

    private func fail(_ client: Int, _ reason: String, _ run: inout Run, now: UInt64) throws {
        run.outcome.firstError = run.outcome.firstError ?? reason
        switch calls[client].operation {
        case .put:
            // Nothing tells whether it is still to be applied, so no later answer could be checked.
            throw LoadGenError.cluster(reason)
        case .create, .compareAndSet:
            // The same compare lets at most one attempt through, and the answer shows which.
            calls[client].isRepeated = true
            run.outcome.calls.counts.unknown += 1
            run.live?.add(unknown: 1)
            run.waiting.append((client, now + Self.retryPauseNanoseconds))
        case .get, .page, .list:
            if client == shape.clients {
                run.outcome.lists.counts.error += 1
            } else {
                run.outcome.calls.counts.error += 1
            }
            run.live?.add(error: 1)
            release(client, &run)
        }
    }

    private func release(_ client: Int, _ run: inout Run) {
        run.open -= 1
        if client == shape.clients { run.isListing = false } else { run.idle.append(client) }
    }

    private static func attempt<Value>(_ body: () throws -> Value) throws(LoadGenError) -> Value {
        do {
            return try body()
        } catch {
            throw error as? LoadGenError ?? .cluster("\(error)")
        }
    }
}
