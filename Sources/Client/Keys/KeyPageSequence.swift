// Reads of records: one key, one page, or a whole range page by page.
internal import GRPCCore
internal import StrataProtocol

/// The pages of a range. Each iterator starts its own read, and asks for a page only when it is needed.
///
/// With history, all pages show the revision of the first. Without it, each page shows the store at the time of its own
/// read.
public struct KeyPageSequence: AsyncSequence, Sendable {
    /// A page. The first one may be empty.
    public typealias Element = KeyPage

    /// The records of the first page. Pages begin small and grow towards `bytesGoal`, because the server counts the
    /// rest of the range for each.
    static let recordsFirst: Int = 256
    /// The most records of a page.
    static let recordsMax: Int = 16_384
    /// The size that a page aims at. A page that is too large for one answer is requested again with fewer records.
    static let bytesGoal: Int = 2 << 20

    fileprivate let first: Iterator

    /// Begins to read at the start of the range.
    public func makeAsyncIterator() -> Iterator { first }

    /// One read of the range.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        private let client: StrataClient
        private let limit: Int
        private var rest: KeySelection?
        private var options: KeyReadOptions
        /// Whether this iterator chooses the revision of the later pages.
        private var choosesRevision: Bool

        fileprivate init(_ client: StrataClient, _ keys: KeySelection, _ options: KeyReadOptions) {
            self.client = client
            self.options = options
            rest = keys
            choosesRevision = options.revision == nil
            limit = Swift.min(options.limit ?? .max, KeyPageSequence.recordsMax)
            self.options.limit = options.limit == nil ? KeyPageSequence.recordsFirst : limit
        }

        /// The next page; nil after the last.
        /// - Throws: ``ClientError/Reason/compacted`` if the revision of the first page is no longer kept.
        public mutating func next() async throws -> KeyPage? {
            guard let keys = rest else { return nil }
            while true {
                do {
                    let page = try await client.page(of: keys, options: options)
                    advance(past: page)
                    return page
                } catch let error as ClientError where error.isTooLarge {
                    guard let records = options.limit, records > 1 else { throw error }
                    options.limit = Swift.max(records / 8, 1)
                } catch let error as ClientError where error.reason == .historyOff && choosesRevision {
                    (options.revision, choosesRevision) = (nil, false)
                }
            }
        }

        private mutating func advance(past page: KeyPage) {
            rest = page.rest
            // A store with history knows all versions. One without knows those of some older keys.
            if choosesRevision, page.records.contains(where: { $0.version != nil }) { options.revision = page.revision }
            let bytes = page.records.reduce(1) { $0 + $1.key.count + $1.value.count }
            options.limit = Swift.min(Swift.max(page.records.count * KeyPageSequence.bytesGoal / bytes, 1), limit)
        }
    }
}

extension StrataClient {
    /// Reads a key with its revisions; nil if it does not exist.
    public func record(
        _ key: some KeyValueBytes, options: KeyReadOptions = KeyReadOptions()
    ) async throws -> StoredKey? {
        try await page(of: .key(key), options: options).records.first
    }

    /// Reads the selected keys in one answer, which must fit ``ClientOptions/responseBytesMax``. Without history it has
    /// at most 4 MiB; ``pages(of:options:)`` reads more.
    /// - Throws: ``ClientError/Reason/compacted`` or ``ClientError/Reason/historyOff`` if the revision of `options`
    ///   can't be read.
    public func page(of keys: KeySelection, options: KeyReadOptions = KeyReadOptions()) async throws -> KeyPage {
        let response: Etcdserverpb_RangeResponse = try await ask(
            Etcdserverpb_KV.Method.Range.descriptor, options.request(for: keys))
        return KeyPage(response, of: keys, revision: options.revision ?? UInt64(clamping: response.header.revision))
    }

    /// Reads a range of any size. The limit of `options` is that of one page.
    ///
    /// ```swift
    /// for try await page in client.pages(of: .prefix("users/")) { print(page.records.map(\.keyText)) }
    /// ```
    public func pages(of keys: KeySelection, options: KeyReadOptions = KeyReadOptions()) -> KeyPageSequence {
        KeyPageSequence(first: KeyPageSequence.Iterator(self, keys, options))
    }

    /// Counts the selected keys.
    public func countKeys(_ keys: KeySelection) async throws -> Int {
        try await page(of: keys, options: KeyReadOptions(limit: 0)).count
    }
}
