// A member is accepted after any number of restarts. A node started from a copy of its data folder is refused.
import Cluster
import SuiteTraits
import Testing

/// A data folder that counts its starts.
private struct Folder {
    private(set) var run = NodeRun(number: 1, nonce: 1)

    mutating func start(nonce: UInt64) -> NodeRun {
        run = NodeRun(number: run.number + 1, nonce: nonce, earlier: Array(([run.nonce] + run.earlier).prefix(64)))
        return run
    }
}

@Suite(.shared) struct NodeRunTests {
    private let member = Member(name: "node2", incarnation: "i", address: "a:1")

    /// - Returns: whether the run is accepted.
    private func hear(_ run: NodeRun, _ runs: inout KnownRuns) -> Bool {
        guard runs.refusal(of: run, from: member) == nil else { return false }
        _ = runs.take(run, of: member.id)
        return true
    }

    @Test func theFolderItselfIsNeverRefused() {
        var runs = KnownRuns()
        var folder = Folder()
        for nonce in UInt64(10)...200 {
            let run = folder.start(nonce: nonce)
            // A run has several handshakes. The peer misses some runs, once more in a row than the folder remembers.
            let isHeard = nonce < 100 ? nonce % 3 != 0 : nonce > 180
            if isHeard {
                for _ in 0..<3 {
                    let isLetIn = hear(run, &runs)
                    #expect(isLetIn, "\(nonce)")
                }
            }
        }
    }

    /// The copy's run number may pass the original's, but its nonces differ.
    @Test func aCopyIsRefusedHoweverOftenItIsStarted() {
        var runs = KnownRuns()
        var folder = Folder()
        var isLetIn = hear(folder.start(nonce: 10), &runs)
        var copy = folder
        isLetIn = hear(folder.start(nonce: 11), &runs) && isLetIn
        #expect(isLetIn)
        for nonce in UInt64(100)...110 {
            let isCopyLetIn = hear(copy.start(nonce: nonce), &runs)
            #expect(!isCopyLetIn, "\(nonce)")
        }
        isLetIn = hear(folder.start(nonce: 12), &runs)
        #expect(isLetIn)
    }

    /// Once a copy has run alongside the member, its later runs are refused too, even while the member is down.
    @Test func whatWasACopyOnceStaysOne() {
        var runs = KnownRuns()
        var folder = Folder()
        _ = hear(folder.start(nonce: 10), &runs)
        var copy = folder
        runs.noteCopy(copy.start(nonce: 100))
        let areCopiesLetIn = hear(copy.run, &runs) || hear(copy.start(nonce: 101), &runs)
        #expect(!areCopiesLetIn)
        let isLetIn = hear(folder.start(nonce: 11), &runs)
        #expect(isLetIn)
        for nonce in 0..<UInt64(3 * KnownRuns.copiesMax) { runs.noteCopy(NodeRun(number: 1, nonce: 1000 + nonce)) }
        #expect(runs.copies.count == KnownRuns.copiesMax)
    }
}
