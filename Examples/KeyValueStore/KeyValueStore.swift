// The key-value store from Swift: writes, reads, counts and removes.
//
//     swift run KeyValueStore 127.0.0.1:9092
//     swift run KeyValueStore 127.0.0.1:9092 ca.pem < token
import StrataClient

@main
struct KeyValueStore {
    static func main() async throws {
        let endpoint = CommandLine.arguments.dropFirst().first ?? "127.0.0.1:9092"
        let authorityFile = CommandLine.arguments.dropFirst(2).first
        var options = ClientOptions()
        if let authorityFile {
            options.tls = try ClientTLS(authorityFile: authorityFile)
            if let token = readLine() { options.credentials = .token(token) }
        }
        let client = try StrataClient(endpoints: [endpoint], options: options)

        let name = Array("name".utf8)
        try await client.put(name, Array("ada".utf8))
        if let value = try await client.get(name) { print("name is \(String(decoding: value, as: UTF8.self))") }

        // Counted once, even when the answer is lost and the write is sent again.
        let visits = try await client.increment(Array("visits".utf8))
        print("visit \(visits)")

        try await client.delete(name)
        print(try await client.get(name) == nil ? "name is gone" : "somebody else wrote it")
        await client.close()
    }
}
