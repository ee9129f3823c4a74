// One seeded run from start to verdict. A run must depend on nothing but the values here.

package struct SeedRun: Sendable {
    package var seed: UInt64
    package var events: Int
    /// Kinds of events that are left out.
    package var without: Set<Simulation.Action> = []

    package init(seed: UInt64, events: Int) {
        self.seed = seed
        self.events = events
    }

    /// Reads `seed events [kind,kind…]`, as ``command`` writes them; nil when it is something else.
    package init?(_ words: [Substring]) {
        guard words.count >= 2, let seed = UInt64(words[0]), let events = Int(words[1]) else { return nil }
        self.init(seed: seed, events: events)
        for name in words.count > 2 ? words[2].split(separator: ",") : [] {
            guard let kind = Simulation.Action.allCases.first(where: { "\($0)" == name }) else { return nil }
            without.insert(kind)
        }
    }

    /// The arguments that replay this run.
    package var command: String {
        let kinds = Simulation.Action.allCases.filter { without.contains($0) }.map { "\($0)" }
        return "\(seed) \(events) \(kinds.joined(separator: ","))"
    }

    /// Runs with faults, then checks two continuations: a minority dies, and everything heals. Throws
    /// ``SimulationFailure`` when an invariant breaks or the group makes no progress.
    ///
    /// - Parameter trace: receives one line before each event. It does not change the run.
    package func simulate(trace: ((String) -> Void)? = nil) throws -> Simulation {
        let simulation = try Simulation(seed: seed)
        simulation.trace = trace
        try simulation.phase("faults") { try simulation.run(events: events, without: without) }
        let bereaved = Simulation(copying: simulation)
        try bereaved.phase("minority loss") { try bereaved.loseMinority() }
        simulation.counts.liveTicksMax = bereaved.counts.liveTicksMax
        try simulation.phase("healing") { try simulation.heal() }
        simulation.counts.recoveries = simulation.nodes.reduce(0) { $0 + $1.recoveries }
        return simulation
    }
}
