// The entries of a message. A message is copied several times on its way, and most have no entry or one. Those hold no
// reference, so they need no allocation, and a copy of them counts no references.

/// A list of entry headers that stores a single one inline.
package struct EntryHeaders: RandomAccessCollection, Hashable, Sendable {
    private enum Storage: Hashable {
        case empty
        case one(EntryHeader)
        /// At least two, so that equal lists are stored alike.
        case several([EntryHeader])
    }

    private var storage: Storage

    package init() { storage = .empty }

    package init(count: Int, header: (Int) -> EntryHeader) {
        storage = count > 1 ? .several((0..<count).map(header)) : count == 1 ? .one(header(0)) : .empty
    }

    init(_ headers: some Collection<EntryHeader>) {
        storage = headers.count > 1 ? .several(Array(headers)) : headers.first.map(Storage.one) ?? .empty
    }

    package var startIndex: Int { 0 }

    package var endIndex: Int {
        switch storage {
        case .empty: 0
        case .one: 1
        case .several(let headers): headers.count
        }
    }

    package subscript(position: Int) -> EntryHeader {
        switch storage {
        case .one(let header) where position == 0: header
        case .several(let headers): headers[position]
        default: preconditionFailure("the message has no such entry")
        }
    }

    var array: [EntryHeader] {
        if case .several(let headers) = storage { headers } else { Array(self) }
    }

    mutating func append(contentsOf more: ArraySlice<EntryHeader>) {
        // The storage lets go of the array, which can then grow in place.
        var headers = exchange(&self, with: EntryHeaders()).array
        headers.append(contentsOf: more)
        self = EntryHeaders(headers)
    }
}
