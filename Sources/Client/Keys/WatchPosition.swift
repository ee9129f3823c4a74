// Tracks the position of a watch. It turns the responses of one stream after another into changes without a gap or a
// repeat.
internal import StrataProtocol

struct WatchPosition: Sendable {
    /// The first revision that was not reported; nil until a server has said where the watch begins.
    private(set) var next: UInt64?
    /// Whether a server has accepted the current stream's watch.
    private(set) var isAccepted: Bool = false
    /// The events of a response that comes in fragments. The server limits the size of one response.
    private var fragments: [KeyChange] = []

    /// Revisions begin at 1, and in a request 0 would mean "from now on".
    init(from revision: UInt64?) { next = revision.map { max($0, 1) } }

    /// Forgets the last stream. The next one sends an unfinished response again.
    mutating func beginStream() {
        isAccepted = false
        fragments = []
    }

    /// Returns the new changes or progress in a response; nil if there are none yet.
    mutating func receive(_ response: Etcdserverpb_WatchResponse) throws(ClientError) -> KeyChanges? {
        if response.compactRevision > 0 { throw .compacted(oldestRevision: UInt64(response.compactRevision)) }
        if response.canceled {
            throw ClientError(etcdText: response.cancelReason)
                ?? ClientError(.invalid, "the server ended the watch: \(response.cancelReason)")
        }
        if response.created {
            isAccepted = true
            // The changes from a given revision up to the header's are still to come.
            guard next == nil else { return nil }
        }
        let first = next ?? 0
        fragments += response.events.map(KeyChange.init).filter { $0.record.modRevision >= first }
        guard !response.fragment else { return nil }
        defer { fragments = [] }
        // Only a response without events promises that nothing up to its header's revision is missing.
        let progress = response.events.isEmpty ? UInt64(clamping: response.header.revision) : nil
        guard let revision = fragments.last?.record.modRevision ?? progress, revision >= first else {
            return nil
        }
        next = revision + 1
        return KeyChanges(changes: fragments, revision: revision)
    }
}
