// Performs a log writer's queued requests: it merges requests that can share a write, and batches the writes of all
// groups. Requests of one group run in order; requests of different groups may run in any order. Its arrays are reused,
// and a request stays in its place from the queue to its receipt.
import FileIO
package import Raft
import SegmentedLog

/// The work of one log writer. Each cycle performs all requests that were queued. One thread at a time may use it.
///
/// A cycle is ``plan(draining:batchesGain:)``, and then ``perform(_:)`` and ``report(_:send:receive:)`` for each
/// ``nextPass()``.
package struct StorageWriter {
    /// Writes of distinct groups that are performed together, and reported before the next ones begin.
    package struct Pass {
        fileprivate let runs: Range<Int>
        /// Whether the pass installs a received snapshot.
        package let isInstall: Bool

        package var logCount: Int { runs.count }
    }

    /// A request that has absorbed its group's next ones. Runs are performed in their order.
    private struct Run: Comparable {
        /// Appends that need at most the journal's write go first. A snapshot's install goes last.
        enum Kind: Int { case quick, slow, install }

        /// The run's position in `requests`.
        let place: Int
        /// The number of its group's earlier runs, which must be done first.
        let batch: Int
        var kind: Kind = .slow
        /// Votes go first: nobody can write to a group without a leader.
        var isVote: Bool = false
        /// The run's position in `appends`, if it has entries.
        var append: Int?

        static func < (a: Run, b: Run) -> Bool {
            (a.batch, a.kind.rawValue, a.isVote ? 0 : 1, a.place) < (
                b.batch, b.kind.rawValue, b.isVote ? 0 : 1, b.place
            )
        }
    }

    private static let passBytesMax: Int = 4 << 20

    private var requests: [StorageRequest] = []
    private var runs: [Run] = []
    /// Where each group's newest run is; a thousand groups may vote at once.
    private var newest: [GroupID: Int] = [:]
    /// The runs that have been given a pass.
    private var passedCount: Int = 0
    private var batchesGain: Bool = false
    private var appends: [LogAppend] = []
    /// One receipt for each run of the pass.
    private var receipts: [StorageReceipt] = []
    private var answers: AnswerBatches = AnswerBatches()

    package init() {}

    /// Performs requests of distinct groups in one pass. Their answers stay in the receipts.
    static func perform(together requests: [StorageRequest]) -> [StorageReceipt] {
        var writer = StorageWriter()
        (writer.requests, writer.runs) = (requests, requests.indices.map { Run(place: $0, batch: 0) })
        _ = writer.perform(Pass(runs: requests.indices, isInstall: false))
        for place in requests.indices where writer.receipts[place].failure == nil {
            writer.receipts[place].answers = Array(requests[place].answers)
        }
        return writer.receipts
    }

    // MARK: planning

    /// Begins a cycle with the requests that were queued in this order, and leaves the queue empty.
    /// - Parameter batchesGain: whether writes that don't share the journal are faster together too.
    package mutating func plan(draining queue: inout [StorageRequest], batchesGain: Bool) {
        assert(requests.isEmpty && runs.isEmpty, "a cycle begins before the last one has ended")
        swap(&requests, &queue)
        self.batchesGain = batchesGain
        guard requests.count != 1 else { return runs.append(Run(place: 0, batch: 0)) }
        for place in requests.indices {
            let group = requests[place].group
            let last = newest[group]
            if let last, case let next = requests[place], requests[runs[last].place].canAbsorb(next) {
                requests[runs[last].place].absorb(next)
            } else {
                newest[group] = runs.count
                runs.append(Run(place: place, batch: last.map { runs[$0].batch + 1 } ?? 0))
            }
        }
        newest.removeAll(keepingCapacity: newest.capacity <= 1024)
        if runs.count > 1 { orderRuns() }
    }

    private mutating func orderRuns() {
        // A node has one journal.
        let journal = requests[0].files.log.journal
        let isReady = journal?.isReady == true
        for number in runs.indices {
            let place = runs[number].place
            if requests[place].isSmallAppend, isReady || requests[place].durability == .process {
                runs[number].kind = .quick
            } else if requests[place].isInstall {
                runs[number].kind = .install
            }
            runs[number].isVote = requests[place].hardState != nil
        }
        if runs.indices.dropFirst().contains(where: { runs[$0] < runs[$0 - 1] }) { runs.sort() }
        guard let journal, !isReady else { return }
        // The appends of a batch would have shared one sync.
        var (missed, batch) = (0, -1)
        for run in runs where run.kind == .slow && requests[run.place].suitsJournal {
            if exchange(&batch, with: run.batch) == run.batch { missed += 1 }
        }
        if missed > 0 { journal.noteMissedSavings(missed) }
    }

    /// Returns the cycle's next pass, or ends the cycle and returns nil.
    package mutating func nextPass() -> Pass? {
        let first = passedCount
        guard first < runs.count else {
            requests.removeAllForReuse()
            runs.removeAllForReuse()
            passedCount = 0
            return nil
        }
        let (batch, kind) = (runs[first].batch, runs[first].kind)
        let countMax =
            switch kind {
            case .quick: runs.count
            case .slow: batchesGain ? slowRunsMax(from: first) : 1
            case .install: 1
            }
        let end = min(first + countMax, runs.count)
        while passedCount < end, runs[passedCount].batch == batch, runs[passedCount].kind == kind {
            passedCount += 1
        }
        return Pass(runs: first..<passedCount, isInstall: requests[runs[first].place].isInstall)
    }

    /// Bounds the bytes of a pass. A longer one would delay its answers, and could look like a stalled disk.
    private func slowRunsMax(from first: Int) -> Int {
        var (end, bytes) = (first, 0)
        while end < runs.count, bytes < Self.passBytesMax {
            bytes += requests[runs[end].place].frameBytes
            end += 1
        }
        return end - first
    }

    // MARK: performing

    /// Performs a pass, appending all groups' entries together. Call it on a thread that may block.
    /// - Returns: an estimate of the durable writes that it took.
    package mutating func perform(_ pass: Pass) -> Int {
        assert(receipts.isEmpty, "a pass is reported before the next one begins")
        if pass.logCount > 1 { storeVotes(of: pass) }
        var (syncs, journaled) = (0, 0)
        for number in pass.runs {
            let place = runs[number].place
            syncs += requests[place].syncCount
            receipts.append(
                StorageReceipt(
                    group: requests[place].group, sequence: requests[place].sequence,
                    expectation: requests[place].files.expectation))
            do {
                guard let append = try requests[place].prepare() else { continue }
                runs[number].append = appends.count
                appends.append(append)
            } catch {
                fail(receipts.count - 1, error)
            }
        }
        SegmentedLog.append(together: &appends)
        for (position, number) in pass.runs.enumerated() {
            guard let append = runs[number].append else { continue }
            do throws(SegmentedLogError) {
                if let failure = appends[append].failure { throw failure }
                try requests[runs[number].place].files.recordNewSegment(after: appends[append].durability)
                receipts[position].isJournaled = appends[append].isJournaled
                if appends[append].isJournaled { journaled += 1 }
            } catch {
                fail(position, error)
            }
        }
        appends.removeAllForReuse()
        return syncs - max(0, journaled - 1)
    }

    private func storeVotes(of pass: Pass) {
        guard pass.runs.contains(where: { requests[runs[$0].place].hardState != nil }) else { return }
        let states = pass.runs.compactMap { requests[runs[$0].place].hardStateToStore }
        if states.count > 1 {
            HardStateFile.store(together: states, on: requests[runs[pass.runs.lowerBound].place].log)
        }
    }

    private mutating func fail(_ position: Int, _ error: any Error) {
        receipts[position] = StorageReceipt(
            group: receipts[position].group, sequence: receipts[position].sequence, failed: error)
    }

    /// Hands over the messages that have waited for a pass, and then its receipts.
    /// - Parameters:
    ///   - writtenAt: see ``StorageReceipt/writtenAt``.
    ///   - send: must use the control lane. That saves the messages a trip through the host.
    package mutating func report(
        _ pass: Pass, writtenAt: UInt64? = nil, send: (PeerBatch, NodeID) -> Void,
        receive: (consuming StorageReceipt) -> Void
    ) {
        for (position, number) in pass.runs.enumerated() {
            receipts[position].writtenAt = writtenAt
            guard case .none = receipts[position].failure else { continue }
            var waiting = exchange(&requests[runs[number].place].answers, with: .empty)
            waiting.moveEach { answers.add($0, for: &receipts[position]) }
        }
        answers.drain(send)
        receipts.moveEach(receive)
    }
}
