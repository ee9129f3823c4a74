// The journal is removed before the logs are opened, and opening a log may fail. If a copy from before the replay then
// takes the log's place, nothing in the folder shows that entries are missing. So the log's owner records these ends.
import Synchronization

/// The last entry that a journal's replay has made durable in each log. Any thread may call it.
package final class ReplayedEnds: Sendable {
    private let byFolder: Mutex<[String: LogFloor]> = Mutex([:])

    package init() {}

    /// Notes the last entry among frames of a log. Call it in the order of the log.
    func note(_ frames: [UInt8], in folder: String) {
        // Unsafe: a whole header follows each start, and only numbers leave the closure.
        let end = frames.withUnsafeBytes { (raw: UnsafeRawBufferPointer) -> LogFloor? in
            guard let base = raw.baseAddress, let starts = FrameHeader.starts(in: raw) else { return nil }
            let last = starts.reversed().lazy.map { FrameHeader(trusting: base + $0) }.first { $0.kind != .syncMarker }
            return last.map { LogFloor(index: $0.index, term: $0.term) }
        }
        if let end { byFolder.withLock { $0[folder] = end } }
    }

    /// Returns a log's end only once, because a log that runs may be truncated.
    package func detach(of folder: String) -> LogFloor? { byFolder.withLock { $0.removeValue(forKey: folder) } }
}
