// The state of an outgoing transfer: the files that the member lacks, and the bytes issued and acknowledged.
import Raft

/// Bytes of one file of a snapshot.
struct FileRange {
    /// Position in the manifest.
    var file: UInt32
    var offset: UInt64
    var count: Int
}

struct OutgoingSnapshot {
    let peer: NodeID
    let number: UInt64
    let folder: String
    let manifest: SnapshotManifest
    /// The times of the member's last message and of the last offer, on the host's clock.
    private(set) var lastHeard: UInt64
    var lastOffer: UInt64
    /// The fewest bytes that the member has lacked, and since when.
    private(set) var progress: (remainingBytes: UInt64, since: UInt64)
    /// Counts the answers to offers; chunks read for an earlier one are void.
    private(set) var attempt = 0

    /// The files that the member lacks, and the position of the next chunk to read.
    private var wanted: [WantedFile] = []
    private var position = 0
    private var offset: UInt64 = 0
    /// Bytes handed out for reading, and acknowledged, since the last answer.
    private var issued: UInt64 = 0
    private var acknowledged: UInt64 = 0

    init(
        peer: NodeID, number: UInt64, folder: String, manifest: SnapshotManifest, lastHeard: UInt64, lastOffer: UInt64
    ) {
        self.peer = peer
        self.number = number
        self.folder = folder
        self.manifest = manifest
        self.lastHeard = lastHeard
        self.lastOffer = lastOffer
        progress = (.max, lastOffer)
    }

    var bytesUnderWay: UInt64 { issued - acknowledged }

    /// Bytes that the member still lacks; the whole snapshot until it answers the offer.
    var remainingBytes: UInt64 {
        attempt == 0
            ? manifest.byteCount : manifest.byteCount(of: wanted[position...], from: offset) + bytesUnderWay
    }

    /// Restarts the transfer with the files that the member asks for.
    /// - Returns: false if a file or offset is outside the snapshot.
    mutating func restart(with files: [WantedFile], now: UInt64) -> Bool {
        let isPlausible = files.allSatisfy { file in
            Int(file.file) < manifest.files.count && file.offset < manifest.files[Int(file.file)].byteCount
        }
        guard isPlausible else { return false }
        wanted = files
        position = 0
        offset = files.first?.offset ?? 0
        attempt += 1
        issued = 0
        acknowledged = 0
        lastHeard = now
        return true
    }

    mutating func acknowledge(_ count: UInt64, now: UInt64) {
        lastHeard = now
        acknowledged = max(acknowledged, min(count, issued))
        if remainingBytes < progress.remainingBytes { progress = (remainingBytes, now) }
    }

    /// The member is not to blame for a wait of the sender.
    mutating func excuseStandstill(until now: UInt64) { progress.since = now }

    /// The next bytes to read; nil when all were handed out.
    mutating func nextChunk(bytesMax: Int) -> FileRange? {
        guard position < wanted.count else { return nil }
        let file = wanted[position].file
        let left = manifest.files[Int(file)].byteCount - offset
        let count = Int(min(UInt64(bytesMax), left))
        let range = FileRange(file: file, offset: offset, count: count)
        offset += UInt64(count)
        issued += UInt64(count)
        if count == Int(left) {
            position += 1
            if position < wanted.count { offset = wanted[position].offset }
        }
        return range
    }
}
