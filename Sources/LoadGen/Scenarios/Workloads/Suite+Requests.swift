// Measures the workloads `append` and `command`.
import Base
import LabCluster
import LabKit
import LoadCore

extension Suite {
    func send(_ requests: RequestPlan, of workload: WorkloadPlan) throws(LoadGenError) {
        switch requests {
        case .append(let bytes, let stream):
            let route = try logRoute(stream: stream)
            try send(by: route, of: workload, title: "records of \(bytes) B to one log", operationBytes: bytes) { _ in
                RecordAppender(recordBytes: bytes)
            }
        case .command(let words, let keys):
            let route = try leaderPlan(plan.writeSeconds, by: .resp).route
            guard route.language == .resp else { throw .cluster("command needs RESP; start the servers with --resp") }
            if target.cluster == nil { progress.say("what --command writes stays on the servers") }
            // The other words may be secret, or long.
            try send(by: route, of: workload, title: String(words[0].prefix(40)), operationBytes: 0) { clients in
                CommandSender(words, keys: keys, clients: clients, seed: plan.seed)
            }
        }
    }

    /// To the leader of a new topic with one partition, or to another system's stream.
    private func logRoute(stream: String?) throws(LoadGenError) -> Route {
        var route: Route
        let name = stream ?? "append-\(codec.tagText)"
        if let system = target.foreign {
            progress.say("the records stay in \(name)")
            route = Route(system == .nats ? .nats : .resp, target.foreignEndpoints)
        } else {
            let endpoints = try target.grpcEndpoints.map(SocketAddress.init(parsing:))
            try written.cover { $0.topics[name] = 1 }
            route = Route(.produceStream, [try IngestScenario.createLog(name, endpoints: endpoints)])
        }
        route.stream = name
        return route
    }

    /// - Parameter sender: makes the operations of one thread's clients.
    private func send<Sender: LoopWorkload & Sendable>(
        by route: Route, of workload: WorkloadPlan, title: String, operationBytes: Int, sender: (Range<Int>) -> Sender
    ) throws(LoadGenError) {
        var load = KeyValuePlan(
            route: route, target: "", clients: plan.clients, threads: KeyValuePlan.threads(on: report.environment),
            warmupSeconds: plan.warmupSeconds, windowSeconds: plan.writeSeconds, seed: codec.seed)
        let (name, connections) = (workload.workload.row, workload.connections ?? plan.clients)
        load.route.connections = connections
        var senders = load.shares.map(sender)
        if workload.isProfiled { meter.profile(afterSeconds: plan.warmupSeconds, windowSeconds: plan.writeSeconds) }
        let live = begin(name, "closed loop", seconds: plan.warmupSeconds + plan.writeSeconds, loop: .closed)
        meter.begin(live, writing: workload.workload == .append ? .records : nil, warmupSeconds: plan.warmupSeconds)
        let result = try load.keepingWhatIsInterrupted.run(&senders, live: live)
        var row = ScenarioResult(
            result.all, scenario: name, operation: workload.workload == .append ? "produce" : name,
            title: "\(title) over \(route.language.name) on \(NumberText.counted(connections, "connection")); "
                + "nothing is read back", clients: plan.clients, offered: nil, operationBytes: operationBytes)
        row.frontEnd = route.language.name
        meter.add(row, result)
        if !Interruption.isRequested { record.checkThresholds(workload.thresholds, of: [row]) }
    }
}

/// Sends one command again and again, each time with a new random number in place of each placeholder.
struct CommandSender: LoopWorkload, Sendable {
    private let template: [UInt8]
    /// Where the placeholders begin in `template`.
    private let places: [Int]
    private let keys: Int
    private var random: SeededRandom
    /// The numbers of each client's current command, one for each of `places`.
    private var numbers: [Int]

    private static let placeholder: [UInt8] = Array(RequestPlan.placeholder.utf8)

    init(_ words: [String], keys: Int, clients: Range<Int>, seed: UInt64) {
        template = PeerRequest.resp(words: words).bytes
        places = template.ranges(of: Self.placeholder).map(\.lowerBound)
        self.keys = keys
        random = SeededRandom(seed: seed, stream: UInt64(clients.lowerBound))
        numbers = Array(repeating: 0, count: clients.count * places.count)
    }

    var scratchBytes: Int { 1 }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        for slot in places.indices { numbers[client * places.count + slot] = random.below(keys) }
        return 0
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        var bytes = template
        for (slot, place) in places.enumerated() {
            var rest = numbers[client * places.count + slot]
            for index in (place..<place + Self.placeholder.count).reversed() {
                bytes[index] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            }
        }
        return .text(bytes)
    }

    func complete(_ client: Int, _ reply: Reply) -> Completion { .done }

    func abandon(_ client: Int, mayBeApplied: Bool) {}
}
