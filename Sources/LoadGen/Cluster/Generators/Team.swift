// Several generators as one. All run the same steps, and wherever a step needs a total, each posts its part and reads
// those of the others. So all reach the same verdicts, and none has to lead. Only the first injects the faults.
import Base
import Foundation
import LabKit
package import LoadCore
import StrataClient
import Synchronization

package final class Team: Sendable {
    /// What a generator posts each second. It shows that the generator is alive.
    private struct Heartbeat: Codable {
        var time: UInt64 = MonotonicClock.now()
        let generator: String
        let loads: [LiveLoad]
    }

    /// From 0, in the order of arrival.
    package let place: Int
    package let count: Int
    private let board: Board
    private let recorder: SeriesRecorder
    private let round: Atomic<Int> = Atomic(0)
    private let hasSeenEnd: Atomic<Bool> = Atomic(false)
    /// True once this generator has left. A heartbeat holds the lock, so none comes after that.
    private let hasLeft: Mutex<Bool> = Mutex(false)
    /// The last heartbeat that was read of each other generator, and when it was read first.
    private let signs: Mutex<[Int: (heartbeat: Data, time: UInt64)]> = Mutex([:])

    /// How long the others wait for a generator to come, and for the heartbeat of one that has come.
    private static let arrivalSeconds: Double = 300
    private static let silenceSeconds: Double = 60
    private static let pauseSeconds: Double = 0.005

    /// Joins a meeting. ``leave()`` must follow.
    /// - Parameter recorder: has this generator's live figures. It gets the others' too.
    package init(_ point: GeneratorMeetingPoint, on board: Board, recorder: SeriesRecorder) throws(LoadGenError) {
        (place, count, self.board, self.recorder) = (try board.arrive() - 1, point.generators, board, recorder)
        guard place < count else {
            throw .cluster("\(count) generators have met as \(point.name) before: use another name")
        }
        sendHeartbeat()
        WorkerThread(name: "team") { [self] in
            repeat { MonotonicClock.sleep(seconds: 1) } while sendHeartbeat()
        }
    }

    /// Whether a generator has asked all to stop their loads.
    package var isEnding: Bool { hasSeenEnd.load(ordering: .relaxed) }

    /// Throws if a generator has stopped its heartbeat, as when it was killed.
    package func checkAlive() throws(LoadGenError) {
        if let other = (0..<count).first(where: isSilent) { throw silence(of: other, for: Self.silenceSeconds) }
    }

    private func isSilent(_ other: Int) -> Bool {
        guard let time = signs.withLock({ $0[other]?.time }) else { return false }
        return MonotonicClock.seconds(from: time, to: MonotonicClock.now()) >= Self.silenceSeconds
    }

    private func silence(of other: Int, for seconds: Double) -> LoadGenError {
        .cluster("generator \(other) of \(count) has given no sign for \(NumberText.fixed(seconds, 0)) s")
    }

    /// If the request is lost, the others run to their planned end.
    package func endLoads() { try? board.put("end", Data([1])) }

    /// Waits for the values of all generators, and returns them in the order of their places.
    /// - Parameters:
    ///   - isLast: this generator will post nothing more. It waits also for latecomers, to tell them of its failure.
    ///   - check: throws if waiting is of no use.
    /// - Throws: `interrupted` if another generator has gone on to its last value, which tells why.
    package func collect<Value: Codable>(
        _ own: Value, isLast: Bool = false, check: () throws(LoadGenError) -> Void
    ) throws(LoadGenError) -> [Value] {
        // Two entries suffice, because no generator can be two rounds ahead of another.
        let number = round.add(1, ordering: .relaxed).oldValue
        let (entry, mark) = isLast ? ("last", Data()) : ("\(number % 2)", Data("\(number) ".utf8))
        if isLast { sendHeartbeat() }
        try board.put("\(place)-\(entry)", mark + LoadGenError.wrapping(JSONEncoder().encode(own)))
        defer { if isLast { sendHeartbeat() } }
        var values: [Value] = []
        for other in 0..<count {
            let posted = try wait(for: entry, of: other, marked: mark, check).dropFirst(mark.count)
            values.append(
                try LoadGenError.wrapping(JSONDecoder().decode(Value.self, from: posted)) { _ in
                    .failed("generator \(other) does not do the same as this one; are they the same version?")
                })
        }
        return values
    }

    private func wait(
        for entry: String, of other: Int, marked mark: Data, _ check: () throws(LoadGenError) -> Void
    ) throws(LoadGenError) -> Data {
        var last: (heartbeat: Data?, time: UInt64) = signs.withLock { $0[other] } ?? (nil, MonotonicClock.now())
        while true {
            let now = MonotonicClock.now()
            if let heartbeat = board.get("\(other)-live"), heartbeat != last.heartbeat { last = (heartbeat, now) }
            // Ask first whether to give up: the entry may have come just before the reason for that.
            let reason = Result { () throws(LoadGenError) in
                try check()
                if entry == "last", last.heartbeat != nil { return }
                try Interruption.check()
                if entry != "last", isEnding || board.get("\(other)-last") != nil { throw .interrupted }
            }
            if let posted = board.get("\(other)-\(entry)"), posted.starts(with: mark) { return posted }
            try reason.get()
            // Only a generator's first wait is for the arrival of the others.
            let isFirst = last.heartbeat == nil && round.load(ordering: .relaxed) == 1
            let limit = isFirst ? Self.arrivalSeconds : Self.silenceSeconds
            guard MonotonicClock.seconds(from: last.time, to: now) < limit else { throw silence(of: other, for: limit) }
            MonotonicClock.sleep(seconds: Self.pauseSeconds)
        }
    }

    /// - Returns: false once this generator has left.
    @discardableResult private func sendHeartbeat() -> Bool {
        hasLeft.withLock { hasLeft in
            guard !hasLeft else { return false }
            let metrics = recorder.metrics
            let own = Heartbeat(generator: metrics.generator ?? "", loads: metrics.loads)
            // The others bear with missing heartbeats, as during a fault.
            try? board.put("\(place)-live", JSONEncoder().encode(own))
            if board.get("end") != nil { hasSeenEnd.store(true, ordering: .relaxed) }
            // Among many generators, only the first reads all heartbeats each time.
            let isDue = place == 0 || Int(own.time / 1_000_000_000).isMultiple(of: count / 4 + 1)
            for other in 0..<count where isDue && other != place { note(board.get("\(other)-live"), of: other) }
            return true
        }
    }

    /// While the board can't be read, a generator's silence is unknown.
    private func note(_ posted: Data?, of other: Int) {
        signs.withLock { if $0[other]?.heartbeat != posted { $0[other] = posted.map { ($0, MonotonicClock.now()) } } }
        guard let posted, let heartbeat = try? JSONDecoder().decode(Heartbeat.self, from: posted) else { return }
        recorder.note(heartbeat.loads, ofGenerator: heartbeat.generator)
    }

    /// The first generator clears the board once the others have read it.
    package func leave() throws(LoadGenError) {
        hasLeft.withLock { $0 = true }
        defer { if case .keys(let client, _) = board { try? Blocking.run { await client.close() } } }
        guard place == 0 else { return try board.put("\(place)-left", Data([1])) }
        let deadline = MonotonicClock.now() + UInt64(Self.silenceSeconds * 1e9)
        for other in 1..<count where board.get("\(other)-live") != nil && !isSilent(other) {
            while board.get("\(other)-left") == nil, MonotonicClock.now() < deadline {
                MonotonicClock.sleep(seconds: Self.pauseSeconds)
            }
        }
        try board.clear(generators: count)
    }
}
