// Checks of a leader's append that the core does not make. They change nothing.
import Raft
import SegmentedLog

extension Group {
    /// See `RaftCore.contradictsCommit`.
    func hasDiverged(from append: Message) -> Bool { ask { $0.contradictsCommit(append) } }

    /// Checks the record offsets of an append. Returns the problem, or nil if they fit or the core will reject the
    /// append anyway.
    ///
    /// The core checks only indexes and terms. The log would refuse wrong offsets on the writer's thread and treat that
    /// as damage, which a peer's mistake must not cause. The check uses the first entry whose offset is known in
    /// memory, provided that both logs match up to the entry before it.
    func contradiction(in frames: FrameBatch, of append: Message) -> String? {
        guard let first = frames.firstHeader else { return nil }
        // The core skips entries that are committed here, and the preceding entry may be trimmed.
        let isBehind = append.index < core.commitIndex
        guard isBehind || ask({ $0.term(at: append.index) }) == append.logTerm else { return nil }
        // The offsets of entries before those in memory are not known here.
        var place = max(first.index, min(log.firstInMemory ?? .max, core.lastIndex + 1))
        if isBehind { place = max(place, core.commitIndex + 1) }
        guard place <= frames.lastIndex else { return nil }
        let position = frames.firstPosition(atOrAbove: place)
        if place > first.index, core.term(at: place - 1) != frames.header(position - 1).term { return nil }
        let (expected, offset) = (log.offset(at: place), frames.header(position).baseOffset)
        guard offset != expected else { return nil }
        return "entry \(place) begins at record offset \(offset) instead of \(expected)"
    }
}
