// Bounds what watches have encoded and not yet sent, and what an event loop does for them in one go. A stream has one
// write under way. A small one only waits for its turn. A large one needs room in half of the node's budget; else the
// stream gives its events back and waits in line as a mere cursor. While there is no room, slow readers are cut.
//
// NIO reads its sockets only when no task is due. So a turn must never begin before a whole pause without writes.
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

/// The writes of the watches of one event loop.
final class WatchOutput {
    /// Events of at most this size need no room.
    static let smallBytesMax: Int = 4096
    /// After this many bytes, the loop does other work for ``turnPause``.
    static let turnBytesMax: Int = 4 * 1024 * 1024
    /// The same after this many small writes, or this many large ones.
    static let turnWritesMax: Int = 128
    private static let turnPause: TimeAmount = .microseconds(100)
    /// How often arriving batches may extend the pause. They can fill it, so that the loop reads no socket.
    private static let extraPausesMax: Int = 16
    /// How long the line waits for the streams that it has called, before it calls more.
    private static let callTimeMax: TimeAmount = .milliseconds(20)
    /// Encoding an event counts in a turn like writing this many bytes.
    private static let encodingBytes: Int = 1024
    /// How often the line looks for room, which any loop may make.
    private static let capacityPause: TimeAmount = .milliseconds(10)
    /// About the text of an event without its key and values.
    private static let eventBytes: Int = 128

    private struct Write {
        let stream: WatchStream
        let bytes: Int
        /// The value of `sweeps` at its start.
        let begun: Int
    }

    /// Made for the first stream that needs a leader.
    private var leaderless: LeaderlessClock?
    private let budget: OutputBudget
    private let loop: any EventLoop
    private var writes: [ObjectIdentifier: Write] = [:]
    /// Each stream at most once.
    private var line: CircularBuffer<(stream: WatchStream, bytes: Int)> = CircularBuffer()
    /// The streams that were called and have yet to fetch their events, and how long they are waited for.
    private var called: (count: Int, until: NIODeadline) = (0, .distantPast)
    /// Small writes that wait for a turn. A stream has at most one, and its last event.
    private var postponed: CircularBuffer<() -> Void> = CircularBuffer()
    private var largeText: SharedText = SharedText()
    private var smallText: SharedText = SharedText()
    private var turnBytes: Int = 0
    private var turnSmallWrites: Int = 0
    /// Whether a write was made since the timer of turns last fired.
    private var hasWritten: Bool = false
    /// Whether a batch has arrived since then, and how often that has extended this pause.
    private var hasReceived: Bool = false
    private var extraPauses: Int = 0
    private var isTurnDue: Bool = false
    private var sweeps: Int = 0
    private var isSweepDue: Bool = false

    init(budget: OutputBudget, on loop: any EventLoop) {
        self.budget = budget
        self.loop = loop
    }

    /// Ends a stream when its node has lost the leader, so that its client resumes at another node.
    func followLeader(of node: any NodeStatusService, for stream: WatchStream) {
        if leaderless == nil { leaderless = LeaderlessClock(on: loop) { node.status().leader != nil } }
        leaderless?.add(stream, seconds: WatchStream.leaderlessSecondsMax) { [self] in
            forget(stream)
            stream.end(WatchStream.noLeader)
        }
    }

    func forget(_ stream: WatchStream) { leaderless?.remove(stream) }

    /// The number of a batch's first events that are whole revisions and need no room.
    static func smallCount(of events: [KeyEvent]) -> Int {
        var (bytes, whole) = (0, 0)
        for (place, event) in events.enumerated() {
            if event.record.modRevision != events[whole].record.modRevision { whole = place }
            bytes += event.payloadBytes + eventBytes
            if bytes > smallBytesMax { return whole }
        }
        return events.count
    }

    /// Runs a small write, now or in a later turn. Writes keep their order.
    func inTurn(_ write: @escaping () -> Void) {
        guard turnSmallWrites < Self.turnWritesMax, postponed.isEmpty else { return postponed.append(write) }
        run(write)
    }

    private func run(_ write: () -> Void) {
        turnSmallWrites += 1
        hasWritten = true
        write()
        if turnSmallWrites >= Self.turnWritesMax { scheduleTurn(in: Self.turnPause) }
    }

    /// The text of a batch that needs no room.
    func encodeSmall(_ batch: WatchBatch, as text: inout WatchText) -> ByteBuffer {
        smallText.encode(batch, as: &text).bytes
    }

    /// Notes that a stream has got a batch.
    func noteBatch(wasCalled: Bool) {
        hasReceived = true
        if wasCalled { called.count = max(0, called.count - 1) }
    }

    /// What a large write counts in a turn.
    private static func cost(ofBytes bytes: Int) -> Int { max(bytes, turnBytesMax / turnWritesMax) }

    /// Each loop may exceed the limit by one batch, so that none is shut out.
    private var hasCapacity: Bool { writes.isEmpty || !budget.isHalfSpent }

    /// The text of a large batch, which takes room until ``finishWrite(of:)``; nil if the stream may not write it yet.
    /// - Parameter wasCalled: the stream has come to the head of the line.
    func beginWrite(
        of batch: WatchBatch, as text: inout WatchText, by stream: WatchStream, wasCalled: Bool
    ) -> ByteBuffer? {
        guard hasCapacity, turnBytes < Self.turnBytesMax, wasCalled || line.isEmpty else { return nil }
        let (bytes, isNew) = largeText.encode(batch, as: &text)
        writes[ObjectIdentifier(stream)] = Write(stream: stream, bytes: bytes.capacity, begun: sweeps)
        budget.change(by: bytes.capacity)
        turnBytes += Self.cost(ofBytes: bytes.readableBytes + (isNew ? batch.events.count * Self.encodingBytes : 0))
        hasWritten = true
        scheduleTurn(in: Self.turnPause)
        scheduleSweep()
        return bytes
    }

    /// Frees the room of a stream's write, if it took any.
    func finishWrite(of stream: WatchStream) {
        guard let write = writes.removeValue(forKey: ObjectIdentifier(stream)) else { return }
        budget.change(by: -write.bytes)
    }

    /// Puts a stream in line for events that it has given back. One that was called in vain keeps its place.
    func enqueue(_ stream: WatchStream, for events: [KeyEvent], wasCalled: Bool) {
        let bytes = events.reduce(0) { $0 + $1.payloadBytes + Self.eventBytes }
        if wasCalled {
            line.prepend((stream: stream, bytes: bytes))
        } else {
            line.append((stream: stream, bytes: bytes))
        }
        scheduleTurn(in: Self.turnPause)
    }

    private func scheduleTurn(in pause: TimeAmount) {
        guard !isTurnDue else { return }
        isTurnDue = true
        loop.assumeIsolated().scheduleTask(in: pause) { () -> Void in self.turn() }
    }

    private func turn() {
        isTurnDue = false
        let isExtended = exchange(&hasReceived, with: false) && extraPauses < Self.extraPausesMax
        guard !exchange(&hasWritten, with: false) else { return scheduleTurn(in: Self.turnPause) }
        guard !isExtended else {
            extraPauses += 1
            return scheduleTurn(in: Self.turnPause)
        }
        (turnBytes, turnSmallWrites, extraPauses) = (0, 0, 0)
        while turnSmallWrites < Self.turnWritesMax, let write = postponed.popFirst() { run(write) }
        if called.count == 0 || loop.now >= called.until { callStreams() }
        guard !line.isEmpty || called.count > 0 else { return largeText = SharedText() }
        scheduleTurn(in: hasCapacity ? Self.turnPause : Self.capacityPause)
    }

    /// Calls as many streams from the line as can write in one turn.
    private func callStreams() {
        called = (0, loop.now + Self.callTimeMax)
        var bytes = 0
        while hasCapacity, bytes < Self.turnBytesMax, let first = line.popFirst() {
            guard first.stream.resume() else { continue }
            called.count += 1
            bytes += Self.cost(ofBytes: first.bytes)
        }
    }

    private func scheduleSweep() {
        guard !isSweepDue else { return }
        isSweepDue = true
        loop.assumeIsolated().scheduleTask(in: .seconds(1)) { () -> Void in self.sweep() }
    }

    private func sweep() {
        isSweepDue = false
        sweeps += 1
        if budget.isHalfSpent {
            let overdue: [Write] = writes.values.filter { sweeps - $0.begun > OutputBudget.holdSecondsMax }
            for write in overdue { write.stream.cut() }
        }
        if !writes.isEmpty { scheduleSweep() }
    }
}

/// The latest text, for other streams with the same events.
private struct SharedText {
    private var latest: (events: [KeyEvent], bytes: ByteBuffer)?

    mutating func encode(_ batch: WatchBatch, as text: inout WatchText) -> (bytes: ByteBuffer, isNew: Bool) {
        guard text.isBetweenRevisions else { return (text.events(of: batch), true) }
        if let latest, latest.events == batch.events {
            text.pass(batch)
            return (latest.bytes, false)
        }
        let bytes = text.events(of: batch)
        latest = (batch.events, bytes)
        return (bytes, true)
    }
}
