// One page of the console's key browser, read from the state that this node has applied. It must never reveal a key
// that the caller may not read, not even as the start of the next page, nor one of the store's own keys.
import AccessControl
import Crypto
import Foundation
import FrontEndKit
import KeyValue
import NIOCore
import ServerConfig
import Storage

/// Keys with one prefix, ascending, each with the beginning of its value.
struct KeyListing {
    /// The most keys of a page. `next` names the start of the next page.
    static let keysMax = 100
    /// A page ends early when its keys and whole values have reached this size.
    static let pageBytesMax = 1024 * 1024

    private var entries: [JSONText] = []
    private var bytes = 0
    private var next: [UInt8]?
    private let isOrdered: Bool

    /// Reads a page; blocks. With the hash log, whose scan would read all keys from the disk, or without a permission
    /// for all keys of the prefix, the prefix counts as a whole key.
    /// - Parameter start: the page's first key; empty for the first page.
    init(
        of store: SwitchableStore, prefix: [UInt8], start: [UInt8], grants: Grants
    ) throws(StorageError) {
        let ordered = store.current as? LSMStore
        isOrdered = ordered != nil
        guard let ordered, grants.allows(.read, keysWithPrefix: prefix) else {
            guard KeyValueLimits.check(key: prefix) == nil, grants.allows(.read, .key(prefix)) else { return }
            if let value = try store.get(prefix) { add(prefix, value, try KeyspaceState.read(from: store)) }
            return
        }
        var iterator = ordered.makeIterator(IteratorOptions(prefix: prefix))
        // Read after the iterator is made, so that it knows the marker of every header that the iterator sees.
        let state = try KeyspaceState.read(from: ordered)
        try iterator.seek(start)
        let reserved = IteratorOptions(prefix: KeyValueLimits.reservedPrefix)
        while iterator.isValid {
            let key = [UInt8](iterator.key)
            if key.starts(with: reserved.lower), let end = reserved.upper {
                try iterator.seek(end)
                continue
            }
            guard entries.count < Self.keysMax, bytes < Self.pageBytesMax else {
                next = key
                break
            }
            add(key, [UInt8](iterator.value), state)
            try iterator.next()
        }
    }

    private mutating func add(_ key: [UInt8], _ stored: [UInt8], _ state: KeyspaceState?) {
        // The buffer is read only during the call.
        let value = stored.withUnsafeBytes { state?.record(key: key, stored: $0).value } ?? stored
        let shown = RecordPreview.Excerpt(value[...])
        var entry = JSONText()
        entry.write("key", bytes: key)
        entry.write("value", bytes: shown.head)
        entry.write("isCut", shown.isCut)
        entry.write("bytes", UInt64(value.count))
        // The digest lets a reader notice a change in the part of the value that is not shown.
        entry.write("digest", Data(SHA256.hash(data: value)).base64EncodedString())
        entries.append(entry)
        bytes += key.count + value.count
    }

    var json: ByteBuffer {
        var body = JSONText()
        body.write("keys", entries)
        body.write("isOrdered", isOrdered)
        if let next { body.write("next", Data(next).base64EncodedString()) }
        return body.finished()
    }
}
