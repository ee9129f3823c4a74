// The proposals whose entries are in the log and wait to be applied. Only the entry that is applied at a proposal's
// index tells its outcome.
import Raft

/// Where a proposal stands in the log.
struct WritePlace {
    var index: LogIndex
    var term: Term
    /// The position of its first answer in the entry.
    var offset: UInt64 = 0
    var times: EntryTimes = EntryTimes()
}

extension Proposal {
    static let overwritten: RequestError = .unavailable("leadership changed; the write was not applied")

    /// Answers the proposer once its index or a later one is applied. The applied entry may come from another leader.
    /// - Returns: the number of commands acknowledged as committed.
    func answer(at place: WritePlace, after applied: AppliedEntry) -> UInt64 {
        guard place.index == applied.index else {
            answer(.failure(.unknown("this node skipped the write's entry while it replayed the log")))
            return 0
        }
        guard place.term == applied.term else {
            // A committed entry of another leader stands at its index, so this one can never be committed.
            answer(.failure(Self.overwritten))
            return 0
        }
        if eachCompletion == nil {
            answer(applied.result(at: place.offset))
        } else {
            answer(each: applied.answers(from: place.offset, count: operations))
        }
        return if case .success = applied.result { UInt64(operations) } else { 0 }
    }
}

/// A group's pending writes, in log order. The caller takes a write out before it answers, because a proposer's
/// callback may submit its next request at once.
struct PendingWrites {
    /// The most writes that the list keeps space for while it is empty.
    private static let keptMax: Int = 128

    /// The proposal is nil once it has timed out or was taken out. All before `first` were taken out.
    private var writes: [(place: WritePlace, proposal: Proposal?)] = []
    private var first: Int = 0
    private var appliedTerm: Term = 0
    /// Commands that wait, of all writes.
    private(set) var count: Int = 0

    var isEmpty: Bool { first == writes.count }

    /// Adds a write. Overwritten proposals from an earlier term may still wait at this index or later. Their outcome
    /// is known once their indexes or an entry of a later term are applied.
    mutating func append(_ proposal: consuming Proposal, at place: WritePlace) {
        func precedes(_ one: WritePlace, _ other: WritePlace) -> Bool {
            (one.index, one.term) < (other.index, other.term)
        }
        let isInOrder = isEmpty || !precedes(place, writes[writes.count - 1].place)
        count += proposal.commandCount
        writes.append((place, consume proposal))
        if !isInOrder { writes[first...].sort { precedes($0.place, $1.place) } }
    }

    mutating func releaseCapacity() { if isEmpty { (writes, first) = ([], 0) } }

    /// Notes when the entries up to an index reached this node's disk. Earlier notes stay.
    mutating func noteDurable(through index: LogIndex, at time: UInt64) {
        for position in (first..<writes.count).reversed() where writes[position].place.index <= index {
            guard writes[position].place.times.durable == 0 else { return }
            writes[position].place.times.durable = time
        }
    }

    /// Notes when the entries up to an index were committed. Earlier notes stay.
    mutating func noteCommitted(through index: LogIndex, at time: UInt64) {
        for position in (first..<writes.count).reversed() where writes[position].place.index <= index {
            guard writes[position].place.times.committed == 0 else { return }
            writes[position].place.times.committed = time
        }
    }

    /// Takes out the first proposal, unless its entry comes after an index.
    mutating func popFirst(through index: LogIndex) -> (place: WritePlace, proposal: Proposal)? {
        while !isEmpty, writes[first].place.index <= index {
            let place = writes[first].place
            let taken = writes[first].proposal.take()
            first += 1
            // The gap is closed when it is half of the list, which takes a constant time for each write.
            if 2 * first >= writes.count { writes.removeFirst(exchange(&first, with: 0)) }
            if writes.capacity > Self.keptMax { releaseCapacity() }
            guard let proposal = consume taken else { continue }
            count -= proposal.commandCount
            assert(isEmpty ? count == 0 : count >= 0, "the count follows the writes")
            return (place, consume proposal)
        }
        return nil
    }

    /// Takes out the proposals of terms before that of an applied entry, once those up to its index are taken out.
    /// Terms never fall along a log, so none of them can be committed any more. Nil if the term is not new.
    mutating func drainOverwritten(by term: Term) -> [Proposal]? {
        guard term > appliedTerm else { return nil }
        appliedTerm = term
        let overwritten = writes.filter { $0.place.term < term }.compactMap(\.proposal)
        (writes, first) = (writes[first...].filter { $0.place.term >= term }, 0)
        count -= overwritten.commandCount
        return overwritten
    }

    /// Takes out the proposals whose time is over; their entries may still be applied.
    mutating func drainExpired(now: UInt64) -> [Proposal] {
        var expired: [Proposal] = []
        for position in first..<writes.count where writes[position].proposal?.deadline ?? .max <= now {
            if let proposal = writes[position].proposal.take() { expired.append(proposal) }
        }
        count -= expired.commandCount
        return expired
    }
}
