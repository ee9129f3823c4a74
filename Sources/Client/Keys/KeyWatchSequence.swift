// Watches as asynchronous sequences. The watching task hands over one element at a time and reads no further until it
// is taken, so a slow reader holds up the server's stream and no queue grows.
internal import StrataProtocol

/// One change of one key.
public struct KeyChange: Hashable, Sendable {
    /// The key after the change. Of a deletion, it has only the key and the revision.
    public var record: StoredKey
    /// Whether the key was deleted or has expired.
    public var isDeletion: Bool
    /// The record before the change, if there was one and the watch asked for it.
    public var previous: StoredKey?

    init(_ event: Mvccpb_Event) {
        record = StoredKey(event.kv)
        isDeletion = event.type == .delete
        previous = event.hasPrevKv ? StoredKey(event.prevKv) : nil
    }
}

/// The changes of one or more whole revisions, in order.
public struct KeyChanges: Hashable, Sendable {
    /// The changes; empty in a report of progress.
    public var changes: [KeyChange]
    /// The watch has reported everything through this revision. A new watch continues from the next one.
    public var revision: UInt64
}

/// The sequence of elements that a watch reports. Each iterator starts its own watch, which ends when the iterator is
/// released.
///
/// The sequence ends only with an error, or when its task is cancelled.
public struct KeyWatchSequence<Element: Sendable>: AsyncSequence, Sendable {
    /// Hands over an element, and waits until the reader has taken it. So a watch reads only one element and the
    /// stream's window ahead, and a slow reader falls behind on the server.
    typealias Offer = @Sendable (Element) async -> Void

    private typealias Offers = AsyncThrowingStream<(Element, AsyncStream<Void>.Continuation), any Error>

    let produce: @Sendable (@escaping Offer) async throws -> Void

    /// Starts a watch.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }

    /// One watch.
    public struct Iterator: AsyncIteratorProtocol {
        private var offers: Offers.Iterator

        fileprivate init(_ sequence: KeyWatchSequence) {
            let (stream, sink) = Offers.makeStream()
            let task: Task<Void, Never> = Task {
                do {
                    try await sequence.produce { element in
                        let (taken, receipt) = AsyncStream<Void>.makeStream()
                        sink.yield((element, receipt))
                        for await _ in taken {}
                    }
                    sink.finish()
                } catch {
                    sink.finish(throwing: error)
                }
            }
            sink.onTermination = { _ in task.cancel() }
            offers = stream.makeAsyncIterator()
        }

        /// Waits for the next element; nil if the task is cancelled.
        public mutating func next() async throws -> Element? {
            guard let (element, receipt) = try await offers.next() else { return nil }
            receipt.finish()
            return .some(element)
        }
    }
}

extension StrataClient {
    /// Reports the changes of a key or a range, each once and in order, even if the serving member fails.
    ///
    /// ```swift
    /// let page = try await client.page(of: .prefix("config/"))
    /// for try await batch in client.watch(.prefix("config/"), from: page.revision + 1) { print(batch.changes) }
    /// ```
    ///
    /// The iteration throws ``ClientError/Reason/compacted`` if the next changes are no longer kept, and
    /// ``ClientError/Code/unavailable`` if no member has served the watch for ``ClientOptions/requestTimeout``.
    /// - Parameters:
    ///   - keys: the keys to watch.
    ///   - revision: the first revision to report; nil for the changes after the watch has reached a server.
    ///   - includesPrevious: each change has the record that it replaced. This needs history.
    ///   - reportsProgress: the watch also gives elements without changes when the store's revision has grown, every
    ///     few seconds. Without `revision`, the first one says where the watch began.
    public func watch(
        _ keys: KeySelection, from revision: UInt64? = nil, includesPrevious: Bool = false,
        reportsProgress: Bool = false
    ) -> KeyWatchSequence<KeyChanges> {
        KeyWatchSequence { offer in
            try await ResumingWatch(self, keys, from: revision, includesPrevious: includesPrevious).run { batch in
                if reportsProgress || !batch.changes.isEmpty { await offer(batch) }
                return true
            }
        }
    }
}
