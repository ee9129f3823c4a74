// Finds the resource that limited a load, from how busy each resource was. A thread can use only one processor, so a
// saturated thread is the limit. But threads also look busy while they wait for a processor, and a log that shares its
// syncs looks busy under any steady load. The order of the rules allows for both.

/// The limit of one load, and the evidence.
package struct Bottleneck: Codable, Hashable, Sendable {
    package enum Resource: String, Codable, CaseIterable, Sendable {
        /// LoadGen's busiest thread.
        case generator
        /// The busiest event loop of any node.
        case loop
        /// The part of a node that runs all Raft groups, one turn after another.
        case host
        /// The thread that applies writes to a store.
        case apply
        /// The store, while it throttles writers because its compaction is behind.
        case compaction
        /// The disk of the log.
        case disk
        case processors
        /// Nothing was saturated, and the clients each waited for an answer.
        case clients
        /// The load had a fixed rate, and reached it.
        case rate
    }

    /// How busy one resource was, as shares of the time.
    package struct Use: Codable, Hashable, Sendable {
        package var resource: Resource
        /// For a thread, this includes its waits for a processor.
        package var busy: Double
        /// For a thread, the time on a processor; nil for other resources.
        package var running: Double?

        package init(_ resource: Resource, busy: Double, running: Double? = nil) {
            self.resource = resource
            self.busy = min(1, max(0, busy))
            self.running = running.map { min(1, max(0, $0)) }
        }
    }

    /// How LoadGen paced the load's operations.
    package enum Pace: Sendable {
        /// They waited for a client, as they always do in a closed loop.
        case clients
        /// An open loop reached its rate.
        case kept
        /// An open loop missed its rate or its objective, although it had clients to spare.
        case missed
    }

    /// Nil if nothing that is known explains the rate.
    package var limit: Resource?
    package var uses: [Use]
    /// The mean time of one write of the log with its sync, on the node whose disk use is reported.
    package var logWriteSeconds: Double?
    /// True if the offered rate changed, so that the shares say little about its peaks; else nil.
    package var loadChanged: Bool?

    /// A thread or a disk is saturated from this share on. The readings also cover the quiet end of a load.
    private static let saturatedShare: Double = 0.85
    private static let saturatedProcessorsShare: Double = 0.9
    /// LoadGen must be this much busier than a saturated thread of a server. Else a faster LoadGen would gain nothing.
    private static let generatorLead: Double = 0.05
    /// Writers that are throttled for this share of the time go at the pace of the compaction.
    private static let throttledShare: Double = 0.3
    /// A busy disk is the limit if a sync takes this long, or if this many clients share the syncs. Else each sync
    /// serves too few writes, and more clients would raise the rate in proportion.
    private static let slowSyncSeconds: Double = 0.001
    private static let queueingClients: Int = 8

    package init(uses: [Use], logWriteSeconds: Double?, clients: Int, pace: Pace, loadChanged: Bool = false) {
        (self.uses, self.logWriteSeconds) = (uses, logWriteSeconds)
        let lacksClients = pace == .clients && busy(.loop) != nil
        self.loadChanged = loadChanged ? true : nil
        let busiest = saturated(clients: clients)
        switch pace {
        // A log looks busy under any load, so it is no limit without a queue.
        case .kept where loadChanged: limit = busiest == .disk ? nil : busiest
        case .kept: limit = .rate
        case .clients, .missed: limit = busiest ?? (lacksClients ? .clients : nil)
        }
    }

    package func busy(_ resource: Resource) -> Double? { uses.first { $0.resource == resource }?.busy }

    private func saturated(clients: Int) -> Resource? {
        func reaches(_ resource: Resource, _ share: Double) -> Bool { busy(resource) ?? 0 >= share }
        func thread(by share: (Use) -> Double) -> Resource? {
            let threads = uses.filter { [.generator, .loop, .host, .apply].contains($0.resource) }
            func rank(_ use: Use) -> Double { share(use) - (use.resource == .generator ? Self.generatorLead : 0) }
            let saturated = threads.filter { share($0) >= Self.saturatedShare }
            guard let top = saturated.max(by: { rank($0) < rank($1) }) else { return nil }
            // An event loop runs the host's turns, and more loops would only wait for them.
            return top.resource == .loop && reaches(.host, Self.saturatedShare) ? .host : top.resource
        }
        if reaches(.compaction, Self.throttledShare) { return .compaction }
        if let running = thread(by: { $0.running ?? 0 }) { return running }
        if reaches(.processors, Self.saturatedProcessorsShare) { return .processors }
        if let waiting = thread(by: \.busy) { return waiting }
        let queues = logWriteSeconds ?? 0 >= Self.slowSyncSeconds || clients >= Self.queueingClients
        return reaches(.disk, Self.saturatedShare) && queues ? .disk : nil
    }
}

extension Bottleneck {
    private static let meansText: String =
        "The percentages are averages over a changing load, so a peak may have saturated a resource. "
        + "To find the limit, run the peak rate as a constant --rate."

    /// The limit and its remedy, as a message.
    package var finding: String {
        switch limit {
        case .generator: "LoadGen itself is the limit. Add --workers, or load from another machine."
        case .loop: "An event loop of a server is the limit. Spread the clients over more loops or nodes."
        case .host: "The thread that runs a node's Raft groups is the limit. Send larger batches, or add nodes."
        case .apply: "The thread that applies writes to the store is the limit. Use a faster processor."
        case .compaction: "The store's compaction is the limit. Raise --store-memory, or use a faster disk."
        case .disk:
            "The log's disk is the limit: a sync takes \(NumberText.milliseconds(logWriteSeconds)) ms. "
                + "Use a faster disk, or let more writes share each sync."
        case .processors: "The processors are the limit. Give the servers more of them, or a machine of their own."
        case .clients where loadChanged == true: "Operations waited for a client: raise --clients. " + Self.meansText
        case .clients:
            "The number of clients is the limit: nothing here was saturated. Raise --clients. "
                + "If that does not help, look at the network and at reads from disk."
        case .rate: "The given rate is the limit, and it was reached."
        case nil where loadChanged == true: Self.meansText
        case nil where busy(.loop) == nil: "LoadGen was not saturated. The servers don't report how busy they are."
        case nil: "Nothing was saturated on average. Look for stalls in the chart over time."
        }
    }

    /// `LoadGen 41 %, busiest event loop 97 %, …`. Rare limits appear only when they were in use.
    package var usesText: String {
        uses.filter { $0.busy >= 0.005 || ![.apply, .compaction].contains($0.resource) }
            .map { "\($0.resource.title) \(NumberText.fixed(100 * $0.busy, 0)) %" }.joined(separator: ", ")
    }
}

extension Bottleneck.Resource {
    fileprivate var title: String {
        switch self {
        case .generator: "LoadGen"
        case .loop: "busiest event loop"
        case .host: "Raft thread"
        case .disk: "log's disk"
        case .compaction: "throttled by compaction"
        case .apply, .processors, .clients, .rate: rawValue
        }
    }
}
