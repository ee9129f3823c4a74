// The size of a load on etcd's API, and the requests for its keys. The keys are spread over kinds, as Kubernetes's
// objects are over resources. Each kind is one prefix, which lists and watchers ask for.
import Base

package struct EtcdShape: Sendable {
    package var keys: Int
    /// At most 255, and at most `keys`.
    package var kinds: Int = 20
    /// Calls in flight; at most `keys`.
    package var clients: Int
    /// Watcher `w` follows kind `w mod kinds`.
    package var watchers: Int = 0
    /// Whether events carry the previous value too.
    package var wantsPrevious: Bool = false
    package let codec: KeyValueCodec

    /// The `limit` of a page.
    package static let pageKeys: Int = 100
    /// As in etcd's own watch benchmark.
    static let watchersPerStream: Int = 100
    private static let clientsPerConnection: Int = 16
    private static let root: [UInt8] = Array("/loadgen/".utf8)
    /// A key consists of the root, the run's tag, two digits for the kind, and six for the key's index within its kind.
    private static let keyBytes: Int = 25
    private static let prefixBytes: Int = 19

    package init(keys: Int, clients: Int, codec: KeyValueCodec) {
        self.keys = keys
        self.clients = clients
        self.codec = codec
    }

    /// The prefix of all keys of the run.
    package var prefix: String { String(decoding: Self.root, as: UTF8.self) + codec.tagText }
    package var recordBytes: Int { Self.keyBytes + codec.valueBytes }
    var callConnections: Int { (clients + Self.clientsPerConnection - 1) / Self.clientsPerConnection }
    /// The number of watch streams. Each stream has a connection of its own.
    var watchStreams: Int { (watchers + Self.watchersPerStream - 1) / Self.watchersPerStream }

    func kind(of key: Int) -> Int { key % kinds }
    func keys(of kind: Int) -> Int { (keys - kind + kinds - 1) / kinds }
    func watchers(of kind: Int) -> Int { (watchers - kind + kinds - 1) / kinds }
    func key(of kind: Int, at place: Int) -> Int { place * kinds + kind }

    /// The number that the key's text and its values hold.
    private func code(_ key: Int) -> UInt32 { UInt32(key % kinds) << 24 | UInt32(key / kinds) }

    private func writeText(_ key: Int, into buffer: UnsafeMutableRawBufferPointer) {
        // Unsafe: copied during the call.
        Self.root.withUnsafeBytes { buffer.copyMemory(from: $0) }
        codec.writeKey(code(key), into: UnsafeMutableRawBufferPointer(rebasing: buffer[Self.root.count...]))
    }

    func text(_ key: Int) -> [UInt8] {
        var bytes: [UInt8] = Array(repeating: 0, count: Self.keyBytes)
        bytes.withUnsafeMutableBytes { writeText(key, into: $0) }
        return bytes
    }

    /// The prefix of a kind, and the first key after all keys with that prefix.
    func range(of kind: Int) -> (start: [UInt8], end: [UInt8]) {
        let start = Array(text(kind).prefix(Self.prefixBytes))
        return (start, start.dropLast() + [start[Self.prefixBytes - 1] + 1])
    }

    /// The key of a record and the number of the write that made it; nil unless this run wrote exactly these bytes.
    func identify(_ record: EtcdRecord) -> (key: Int, write: UInt32)? {
        guard record.value.count == codec.valueBytes, record.key.count == Self.keyBytes else { return nil }
        let code = UInt32(littleEndian: record.value.loadUnaligned(as: UInt32.self))
        let key = key(of: Int(code >> 24), at: Int(code & 0xFF_FFFF))
        guard code >> 24 < kinds, key < keys, let write = codec.version(of: code, in: record.value)
        else { return nil }
        // Unsafe: the buffer is written before it is read.
        let isNamed = withUnsafeTemporaryAllocation(byteCount: Self.keyBytes, alignment: 8) { buffer in
            writeText(key, into: buffer)
            return buffer.elementsEqual(record.key)
        }
        return isNamed ? (key, write) : nil
    }

    // MARK: requests

    private func writeKey(_ key: Int, as field: UInt8, to writer: inout ProtobufWriter) {
        writer.write(field, count: Self.keyBytes) { writeText(key, into: $0) }
    }

    private func writePut(_ key: Int, write: UInt32, to writer: inout ProtobufWriter) {
        writeKey(key, as: 1, to: &writer)
        writer.write(2, count: codec.valueBytes) { codec.writeValue(key: code(key), version: write, into: $0) }
    }

    func put(_ key: Int, write: UInt32) -> [UInt8] {
        var writer = ProtobufWriter(capacity: recordBytes + 16)
        writePut(key, write: write, to: &writer)
        return writer.bytes
    }

    /// Kubernetes's update: a put if the key's mod revision is `revision` (0: absent), else a read of the key.
    func compareAndSet(_ key: Int, write: UInt32, revision: UInt64) -> [UInt8] {
        var writer = ProtobufWriter(capacity: recordBytes + 128)
        writer.write(1) { compare in
            // The target MOD.
            compare.write(2, number: 2)
            writeKey(key, as: 3, to: &compare)
            compare.write(6, present: revision)
        }
        writer.write(2) { success in success.write(2) { writePut(key, write: write, to: &$0) } }
        writer.write(3) { failure in failure.write(1) { writeKey(key, as: 1, to: &$0) } }
        return writer.bytes
    }

    func get(_ key: Int) -> [UInt8] {
        var writer = ProtobufWriter(capacity: Self.keyBytes + 2)
        writeKey(key, as: 1, to: &writer)
        return writer.bytes
    }

    /// A page from `key` to the end of its kind.
    /// - Parameter revision: 0 for the newest.
    func page(from key: Int, revision: UInt64) -> [UInt8] {
        let range = range(of: kind(of: key))
        let start = key < kinds ? range.start : text(key)
        var writer = ProtobufWriter(capacity: 80)
        writer.write(1, count: start.count) { $0.copyBytes(from: start) }
        writer.write(2, count: range.end.count) { $0.copyBytes(from: range.end) }
        writer.write(3, number: UInt64(Self.pageKeys))
        if revision > 0 { writer.write(4, number: revision) }
        return writer.bytes
    }
}
