// Answers that arrive after a pause or a cut make a leader send no entry twice.

import SuiteTraits
import Testing

@testable import Raft

@Suite(.shared) struct LateAnswerTests {
    /// A follower was paused, with or without a broken link. Then its answers to 500 heartbeats arrive at once.
    @Test(arguments: [false, true])
    func lateHeartbeatAnswersDoNotSendTheSameEntriesAgain(linkBroke: Bool) throws {
        var solo = Solo()
        solo.leadAndCommit()
        solo.acknowledge(from: 2, 1)
        solo.drain()
        var lacking = 0
        for _ in 0..<500 {
            try solo.propose(count: 1, bytes: 1000)
            lacking += 1000
            solo.tick(5)
            solo.acknowledge(from: 3, solo.core.lastIndex)
            solo.complete()
        }
        if linkBroke { solo.step(.unreachable(NodeID(2))) }
        var sent = 0
        var answers: [Message] = []
        func count(_ ready: Ready) {
            for append in ready.messages.of(.append, to: 2) {
                sent += append.entries.reduce(0) { $0 + Int($1.byteCount) }
                answers.append(append)
            }
        }
        for _ in 0..<500 {
            solo.receive(.heartbeatResponse, from: 2, term: solo.core.term)
            count(solo.complete())
        }
        // All earlier appends were lost. The follower rejects appends that leave a gap and accepts the rest.
        var last: LogIndex = 1
        for _ in 0..<5000 where !answers.isEmpty {
            let append = answers.removeFirst()
            solo.receive(.appendResponse, from: 2, term: solo.core.term) { answer in
                answer.context = append.context
                answer.reject = append.index > last
                answer.index = append.index
                if answer.reject { (answer.rejectHint, answer.logTerm) = (last, 1) }
                last = max(last, answer.reject ? 0 : append.index + LogIndex(append.entries.count))
                if !answer.reject { answer.index = append.index + LogIndex(append.entries.count) }
            }
            // More late answers in between.
            solo.receive(.heartbeatResponse, from: 2, term: solo.core.term)
            count(solo.complete())
        }
        #expect(solo.core.matchIndex(of: NodeID(2)) == solo.core.lastIndex)
        #expect(Double(sent) < 1.5 * Double(lacking), "\(sent) bytes for \(lacking)")
    }

    /// After a cut, a connection that the leader has closed still delivers its probe. No new one exists yet.
    @Test(arguments: [false, true])
    func theAnswerToAProbeOfALostConnectionSendsNoEntries(rejects: Bool) throws {
        var solo = Solo(terms: [1, 1])
        solo.lead()
        func probe() throws -> Message {
            solo.tick(5)
            solo.complete()
            solo.receive(.heartbeatResponse, from: 2, term: 2)
            return try #require(solo.complete().messages.of(.append, to: 2).first)
        }
        func bytesSent(answering probe: Message) -> Int {
            solo.receive(.appendResponse, from: 2, term: 2) { answer in
                answer.context = probe.context
                answer.index = probe.index + LogIndex(rejects ? 0 : probe.entries.count)
                if rejects { (answer.reject, answer.rejectHint, answer.logTerm) = (true, 1, 1) }
            }
            return solo.complete().messages.of(.append, to: 2).flatMap(\.entries).reduce(0) { $0 + Int($1.byteCount) }
        }
        let lost = try probe()
        try solo.propose(count: 10, bytes: 10_000)
        solo.complete()
        solo.step(.unreachable(NodeID(2)))
        #expect(bytesSent(answering: lost) == 0)
        #expect(bytesSent(answering: try probe()) >= 100_000)
    }
}
