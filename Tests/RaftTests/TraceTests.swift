// The trace that `RaftCheck replay` prints.

import SuiteTraits
import Testing

@testable import Raft
@testable import RaftSimulation

@Suite(.shared) struct TraceTests {
    @Test(arguments: [2, 3, 11] as [UInt64])
    func tracingDoesNotChangeTheRun(seed: UInt64) throws {
        let run = SeedRun(seed: seed, events: 500)
        var lines: [String] = []
        let traced = try run.simulate { lines.append($0) }
        let plain = try run.simulate()
        #expect(traced.eventHash == plain.eventHash)
        #expect(traced.nodes.map(\.core) == plain.nodes.map(\.core))
        #expect(lines.count > 20)
        #expect(run.lastTraceLines(20) == Array(lines.suffix(20)))
    }

    @Test func anUntracedRunBuildsNoText() throws {
        func text() -> String {
            Issue.record("the text was built")
            return ""
        }
        try Simulation(seed: 3).note(0, text())
    }

    @Test func aFailureEndsWithItsEventAndTheFinalState() throws {
        let group = try Simulation(
            configuration: Configuration(voters: [NodeID(1), NodeID(2)]), count: 2, settings: .init())
        group.crash(1)
        var lines: [String] = []
        group.trace = { lines.append($0) }
        var message = Message(.append, from: NodeID(2), to: NodeID(1), term: 1)
        message.entries = [EntryHeader(index: 1, term: 1, kind: .data, byteCount: 1)]
        // No payload is attached, so the entry comes from nowhere.
        #expect(throws: SimulationFailure.self) {
            try group.phase("test") { try group.step(0, .receive(message)) }
        }
        let expected = [
            "calm node 1 [follower term 0 vote - last 0 durable 0 commit 0 applied 0] receive \(message.text)",
            "calm node 1 [follower term 1 vote - last 1 durable 0 commit 0 applied 0] end of test",
            "calm node 2 [down] end of test",
        ]
        #expect(lines == expected)
    }
}
