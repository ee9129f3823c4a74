// The state of an incoming transfer: the requested files and the position of the next expected chunk.
import Raft

struct IncomingSnapshot {
    enum Phase { case preparing, receiving, verifying, installing }
    enum Verdict { case expected, old, gap }

    let peer: NodeID
    var transfer: UInt64
    /// The leader's term at the time of the offer.
    let term: Term
    let manifest: SnapshotManifest
    let files: IncomingFiles
    private(set) var phase = Phase.preparing
    /// The last contact with the sender, on the host's clock.
    private(set) var lastHeard: UInt64

    private var wanted: [WantedFile] = []
    private var position = 0
    private var offset: UInt64 = 0
    /// Chunks being written.
    private var writing = 0
    /// Bytes written since the last `want` message.
    private(set) var received: UInt64 = 0
    /// A missing chunk was reported, and has not come yet.
    private var hasReportedGap = false

    init(
        peer: NodeID, transfer: UInt64, term: Term, manifest: SnapshotManifest, files: IncomingFiles, lastHeard: UInt64
    ) {
        self.peer = peer
        self.transfer = transfer
        self.term = term
        self.manifest = manifest
        self.files = files
        self.lastHeard = lastHeard
    }

    /// Bytes not yet received; the whole snapshot until the folder is prepared.
    var remainingBytes: UInt64 {
        phase == .preparing ? manifest.byteCount : manifest.byteCount(of: wanted[position...], from: offset)
    }

    /// Whether the disk has yet to take what has arrived. Asking for more would only pile it up in memory.
    var waitsForDisk: Bool { phase == .preparing || writing > 0 }

    mutating func hear(now: UInt64) { lastHeard = now }

    mutating func enter(_ phase: Phase) { self.phase = phase }

    /// Starts receiving. `sizes` holds the bytes of each file that an earlier attempt left.
    /// - Returns: false if nothing is missing.
    mutating func beginReceiving(having sizes: [UInt64], now: UInt64) -> Bool {
        lastHeard = now
        wanted = manifest.files.indices.compactMap { number in
            sizes[number] < manifest.files[number].byteCount
                ? WantedFile(file: UInt32(number), offset: sizes[number]) : nil
        }
        offset = wanted.first?.offset ?? 0
        phase = .receiving
        return !wanted.isEmpty
    }

    /// Returns the missing files for a new `want` message, which restarts the byte count on both sides.
    mutating func askAgain() -> [WantedFile] {
        received = 0
        guard position < wanted.count else { return [] }
        return [WantedFile(file: wanted[position].file, offset: offset)] + wanted[(position + 1)...]
    }

    /// Checks a chunk's position and advances past it if it is the expected one.
    /// - Returns: whether it is the next one, and whether the sender has to be told that chunks are missing.
    mutating func accept(_ chunk: SnapshotChunk, now: UInt64) -> (verdict: Verdict, mustAsk: Bool) {
        lastHeard = now
        let verdict = place(chunk)
        switch verdict {
        case .old: return (verdict, false)
        case .gap:
            defer { hasReportedGap = true }
            return (verdict, !hasReportedGap)
        case .expected:
            hasReportedGap = false
            writing += 1
            return (verdict, false)
        }
    }

    private mutating func place(_ chunk: SnapshotChunk) -> Verdict {
        guard let place = wanted.firstIndex(where: { $0.file == chunk.file }), chunk.bytes.count > 0 else {
            return .old
        }
        if place < position || place == position && chunk.offset < offset { return .old }
        guard place == position, chunk.offset == offset else { return .gap }
        let end = offset + UInt64(chunk.bytes.count)
        let size = manifest.files[Int(chunk.file)].byteCount
        guard end <= size else { return .old }
        offset = end
        if end == size {
            position += 1
            if position < wanted.count { offset = wanted[position].offset }
        }
        return .expected
    }

    /// A chunk was written.
    /// - Returns: true when that was the last one.
    mutating func written(_ count: Int) -> Bool {
        writing -= 1
        received += UInt64(count)
        return position == wanted.count && writing == 0
    }
}
