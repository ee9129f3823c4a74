// Uses both of Strata's libraries, and prints what it reads back. Its arguments are a node's gRPC address and a folder.
import FileIO
import IOBackend
import Storage
import StrataClient

@main
struct Dependent {
    static func main() async throws {
        let (endpoint, folder) = (CommandLine.arguments[1], CommandLine.arguments[2])
        let backend = IOBackend(.uring)
        print("backend: \(backend.reason)")
        let store = try StandaloneStore.open(
            directory: folder, fileSystem: backend.fileSystem, options: StandaloneOptions())
        var batch = WriteBatch()
        for (number, value) in ["none", "process", "power"].enumerated() {
            try batch.put(key: Array("level \(number)".utf8), value: Array(value.utf8))
        }
        try store.write(batch, durability: .power)
        let entries = try store.scan(from: [], to: nil, limit: 10)
        print("stored: \(entries.count)")
        store.close()

        let client = try StrataClient(endpoints: [endpoint])
        try await client.createTopic("copies", partitions: 1)
        for (key, value) in entries {
            try await client.put(key, value)
            print("key: \(text(key)) = \(text(try await client.get(key)))")
            _ = try await client.produce(topic: "copies", partition: 0, records: [OutgoingRecord(value: value)])
        }
        for try await record in client.records(of: "copies", from: .earliest, options: ReadOptions(follows: false)) {
            print("record: \(record.offset) = \(text(record.value))")
        }
        await client.close()
    }

    private static func text(_ bytes: [UInt8]?) -> String { bytes.map { String(decoding: $0, as: UTF8.self) } ?? "nil" }
}
