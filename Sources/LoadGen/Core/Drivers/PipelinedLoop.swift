// The closed loop whose clients may share connections. Each client has one request in flight. The requests that are due
// together leave in one write. It measures as ClosedLoop does, but retries nothing: the first failure ends the loop.
import LabKit

/// The protocol of one connection. It turns requests into bytes and bytes into replies, and touches no socket.
protocol Pipeline {
    /// Queues a request, as its workload composed it.
    mutating func send(_ request: UnsafeRawBufferPointer, of client: Int) throws
    /// Appends all that may be sent now.
    mutating func drain(into output: inout [UInt8]) throws
    /// Calls `answer` with each whole reply and its client.
    /// - Returns: the number of bytes that it has consumed.
    mutating func receive(_ bytes: UnsafeRawBufferPointer, answer: (Int, RESPReply) -> Void) throws -> Int
}

/// Runs the clients of one thread against the plan's first endpoint.
struct PipelinedLoop<Workload: ClosedLoopWorkload, Wire: Pipeline>: ~Copyable {
    private static var bufferBytes: Int { 64 << 10 }
    private static var tickNanoseconds: UInt64 { 50_000_000 }

    private let plan: ClosedLoopPlan
    private let connections: ConnectionSet
    private var pipelines: [Wire]
    /// For each connection, the bytes that wait for room in its socket.
    private var unsent: [[UInt8]]
    private var outcome: ClosedLoopOutcome<Workload>
    /// For each client, when its open request began; nil without one.
    private var begun: [UInt64?]
    private var request: [UInt8]

    /// Runs `workload` to its end on the calling thread.
    /// - Parameter pipelines: one for each connection. The clients are spread evenly over them.
    static func run(
        _ plan: ClosedLoopPlan, _ workload: Workload, over pipelines: [Wire]
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        var loop: Self = Self(plan, workload, pipelines)
        do {
            try loop.run()
        } catch LoadGenError.interrupted {
            throw .interrupted
        } catch {
            loop.fail("\(error)")
        }
        return loop.outcome
    }

    private init(_ plan: ClosedLoopPlan, _ workload: Workload, _ pipelines: [Wire]) {
        precondition(plan.pace == nil && !pipelines.isEmpty, "pipelines make a closed loop only")
        self.plan = plan
        self.pipelines = pipelines
        connections = ConnectionSet(
            pipelines.map { _ in Connection(requestBytesMax: Self.bufferBytes, incomingBytes: Self.bufferBytes) },
            host: plan.host)
        unsent = Array(repeating: [], count: pipelines.count)
        begun = Array(repeating: nil, count: plan.clients.count)
        request = Array(repeating: 0, count: workload.requestBytesMax)
        let start: UInt64 = plan.host.now() + UInt64(plan.warmupSeconds * 1e9)
        outcome = ClosedLoopOutcome(workload: workload, window: start..<start + UInt64(plan.windowSeconds * 1e9))
    }

    private var broken: LoadGenError { .cluster("the connection to \(plan.endpoints[0]) failed") }

    private mutating func run() throws {
        for slot in pipelines.indices where !connections.connect(slot, to: plan.endpoints[0]) { throw broken }
        let end: UInt64 = outcome.window.upperBound
        let deadline: UInt64 = end + UInt64(plan.giveUpSeconds * 1e9)
        while true {
            if plan.endsWhenInterrupted { try Interruption.check() }
            let now: UInt64 = plan.host.now()
            if now >= end || outcome.workload.isExhausted, begun.allSatisfy({ $0 == nil }) { return }
            guard now < deadline else {
                throw LoadGenError.cluster("no answer within \(NumberText.fixed(plan.giveUpSeconds, 0)) s")
            }
            guard connections.wait(until: min(deadline, now + Self.tickNanoseconds)) else { continue }
            for slot in pipelines.indices where connections.isReady(slot) { try handle(slot) }
        }
    }

    private mutating func handle(_ slot: Int) throws {
        switch connections.handle(slot) {
        case .nothing: return
        case .opened: break
        case .broken: throw broken
        case .received(let isAlive):
            try readReplies(slot)
            guard isAlive else { throw broken }
        }
        try beginRequests(slot)
        try pipelines[slot].drain(into: &unsent[slot])
        while !unsent[slot].isEmpty, !connections[slot].hasUnsentBytes {
            let count: Int = min(unsent[slot].count, Self.bufferBytes)
            connections[slot].compose { buffer in
                buffer.copyBytes(from: unsent[slot][..<count])
                return count
            }
            unsent[slot].removeFirst(count)
            guard connections.send(slot) else { throw broken }
        }
    }

    private mutating func readReplies(_ slot: Int) throws {
        let now: UInt64 = plan.host.now()
        let first: Int = plan.clients.lowerBound
        var failure: String?
        let count: Int = try pipelines[slot].receive(connections[slot].received) { client, reply in
            guard ![.error, .tryAgain, .unknown].contains(reply.kind) else {
                failure = failure ?? String(decoding: reply.payload, as: UTF8.self)
                return
            }
            guard let start = begun[client - first], outcome.workload.complete(client, reply) else {
                failure = failure ?? "the server sent a reply of another kind than the request asks for"
                return
            }
            begun[client - first] = nil
            let window: Range<UInt64> = outcome.window
            if outcome.service.record(from: start, to: now, in: window) { outcome.counts.ok += 1 }
        }
        connections[slot].consume(bytes: count)
        if let failure { throw LoadGenError.cluster(failure) }
    }

    /// Lets the idle clients of a connection begin their next request.
    private mutating func beginRequests(_ slot: Int) throws {
        let now: UInt64 = plan.host.now()
        guard now < outcome.window.upperBound else { return }
        for index in stride(from: slot, to: begun.count, by: pipelines.count) where begun[index] == nil {
            guard !outcome.workload.isExhausted else { return }
            let client: Int = plan.clients.lowerBound + index
            outcome.workload.begin(client)
            begun[index] = now
            try request.withUnsafeMutableBytes { (buffer: UnsafeMutableRawBufferPointer) in
                let count: Int = outcome.workload.compose(client, into: buffer)
                try pipelines[slot].send(UnsafeRawBufferPointer(rebasing: buffer[..<count]), of: client)
            }
        }
    }

    /// Ends the open requests, whose outcomes are then unknown.
    private mutating func fail(_ reason: String) {
        outcome.firstError = reason
        for index in begun.indices where begun[index] != nil {
            outcome.workload.abandon(plan.clients.lowerBound + index, mayBeApplied: true)
            outcome.counts.unknown += 1
        }
    }
}
