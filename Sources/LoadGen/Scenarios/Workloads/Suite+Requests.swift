// Measures the workloads `append` and `command`.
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
            let command = RequestTemplate(.text, PeerRequest.resp(words: words).bytes)
            // The other words may be secret, or long.
            try send(by: route, of: workload, title: String(words[0].prefix(40)), operationBytes: 0) { clients in
                TemplateSender([command], keys: keys, clients: clients, seed: plan.seed)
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
