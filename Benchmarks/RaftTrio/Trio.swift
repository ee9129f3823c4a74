// Three Raft cores in one thread: messages are handed over at once, and each write is durable at once. What is left is
// the cost of the protocol itself.
package import Raft

/// Headers of everything that a member has stored.
private struct Memory: LogReader {
    var log: [EntryHeader] = []

    func entries(from: LogIndex, through: LogIndex, maxBytes: Int) -> LogRead {
        guard from >= 1, from <= LogIndex(log.count), from <= through else { return .pending }
        var bytes = 0
        var found: [EntryHeader] = []
        for header in log[Int(from - 1)..<Int(min(through, LogIndex(log.count)))] {
            bytes += Int(header.byteCount)
            if !found.isEmpty, bytes > maxBytes { break }
            found.append(header)
        }
        return .entries(found)
    }
}

/// Three members of one group that run in turn.
package struct Trio {
    private var cores: [RaftCore]
    private var disks = [Memory](repeating: Memory(), count: 3)
    private var readies = [Ready](repeating: Ready(), count: 3)
    private var committed: LogIndex = 0

    package init() {
        let voters = (1...3).map { NodeID(UInt64($0)) }
        cores = voters.map { id in
            RaftCore(
                id: id, voters: voters, learners: [], restored: RaftCore.Restored(), settings: RaftCore.Settings(),
                seed: id.rawValue)
        }
        step(0, .campaign)
        settle()
    }

    private mutating func step(_ member: Int, _ input: Input) {
        cores[member].step(input, log: disks[member], into: &readies[member])
    }

    /// Processes each member's `Ready` until all members are idle.
    private mutating func settle() {
        var isBusy = true
        while isBusy {
            isBusy = false
            for member in cores.indices {
                let ready = readies[member]
                readies[member].removeAll()
                if let cut = ready.truncateFrom { disks[member].log.removeSubrange(Int(cut - 1)...) }
                disks[member].log.append(contentsOf: ready.entries)
                if let hardState = ready.hardState { step(member, .hardStateDurable(hardState)) }
                if let last = ready.entries.last {
                    step(member, .appendDurable(index: last.index, term: last.term))
                }
                if let commit = ready.commit {
                    if member == 0 { committed = commit }
                    step(member, .applied(commit))
                }
                for message in ready.messages + ready.afterDurable {
                    isBusy = true
                    step(Int(message.to.rawValue) - 1, .receive(message))
                }
                isBusy = isBusy || ready.needsStorage || ready.commit != nil
            }
        }
    }

    /// Proposes `entries` to the leader `proposals` times, runs the members until idle, and returns the commit index.
    package mutating func commit(_ entries: [ProposedEntry], proposals: Int = 1) throws -> LogIndex {
        for _ in 0..<proposals { _ = try cores[0].propose(entries, log: disks[0], into: &readies[0]) }
        settle()
        return committed
    }
}
