// The trace of a run, for people. Tracing only reads the simulation and draws no random numbers, so a seed gives the
// same run with and without it.

import Raft

extension SeedRun {
    /// Runs the seed and returns the last `count` lines of its trace, whether it holds or fails.
    package func lastTraceLines(_ count: Int) -> [String] {
        var lines: ArraySlice<String> = []
        _ = try? simulate { line in
            lines.append(line)
            if lines.count > count { lines.removeFirst() }
        }
        return Array(lines)
    }
}

extension Simulation {
    /// Traces an event. Call it before the event runs, so that an event that traps is in the trace.
    @inline(__always)
    func note(_ node: Int, _ event: @autoclosure () -> String) {
        guard let trace else { return }
        trace(traceLine(node, event()))
    }

    /// Runs one phase of a seed. Then traces the state of every node, even if the phase fails.
    func phase(_ name: String, _ body: () throws -> Void) rethrows {
        defer { for node in nodes.indices { note(node, "end of \(name)") } }
        try body()
    }

    private func traceLine(_ node: Int, _ event: String) -> String {
        let start = "\(calm ? "calm" : String(eventCount)) node \(nodes[node].id)"
        guard let core = nodes[node].core else { return "\(start) [down] \(event)" }
        return "\(start) [\(core.role) term \(core.term) vote \(core.vote?.description ?? "-") last \(core.lastIndex)"
            + " durable \(core.durableIndex) commit \(core.commitIndex) applied \(core.appliedIndex)] \(event)"
    }
}

extension Input {
    var traceText: String {
        switch self {
        case .receive(let message), .receiveSnapshot(let message, _): "receive \(message.text)"
        case .hardStateDurable(let state): "hardStateDurable term \(state.term) vote \(state.vote?.description ?? "-")"
        case .configurationApplied(let change): "configurationApplied \(change.traceText)"
        default: "\(self)"
        }
    }
}

extension ConfigurationChange {
    var traceText: String {
        "change \(transition)" + steps.map { ", \($0.operation) \($0.node)" }.joined()
    }
}
