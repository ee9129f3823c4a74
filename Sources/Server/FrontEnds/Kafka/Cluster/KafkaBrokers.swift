// The cluster's members as Kafka's brokers. A broker's id follows from the members' names alone, so every node computes
// the same, and a node that is wiped and joins again keeps its id (Docs/Decisions/0018-kafka-on-the-grpc-port.md).
import Cluster
import Foundation
import KafkaProtocol
import ServerConfig

struct KafkaBrokers {
    struct Broker: Hashable {
        let id: Int32
        let name: String
        let host: String
        let port: Int32
    }

    /// The ids of names without a number of their own. Java calls a coordinator 2^31 - 1 - id, which stays above these.
    private static let hashedIDs: Range<Int32> = 10_000..<1_000_000

    /// Ordered by id.
    let all: [Broker]

    /// - Parameter reached: where the client has reached this node. It stands in for the address of a single node that
    ///   listens on a wildcard, or on a port that the kernel chose.
    init(_ members: [MemberAddress], reachedAt reached: ListenAddress?) {
        let ids = Self.ids(of: members.map(\.name))
        all = members.compactMap { member -> Broker? in
            let told = try? ListenAddress(parsing: member.address)
            guard let address = told?.isDialable == true ? told : reached,
                let id: Int32 = ids[member.name]
            else { return nil }
            return Broker(id: id, name: member.name, host: address.host, port: Int32(clamping: address.port))
        }.sorted { $0.id < $1.id }
    }

    subscript(name: String) -> Broker? { all.first { $0.name == name } }
    subscript(id: Int32) -> Broker? { all.first { $0.id == id } }

    /// Leaves out the nodes that are no members.
    func ids(of names: [String]) -> [Int32] { names.compactMap { self[$0]?.id } }

    /// An unknown id gets the empty name, which the engine refuses.
    func names(of ids: [Int32]) -> [String] { ids.map { self[$0]?.name ?? "" } }

    /// A name such as `n1` or `node-2` has its number, unless another name has that too. Any other has its hash.
    static func ids(of names: [String]) -> [String: Int32] {
        let claims = Dictionary(grouping: names, by: number(in:))
        var ids: [String: Int32] = [:]
        var hashed: [String] = []
        for (number, names) in claims {
            if let number, names.count == 1 { ids[names[0]] = number } else { hashed += names }
        }
        for name in hashed.sorted() {
            var id = hashedIDs.lowerBound + Int32(fnv1a(Array(name.utf8)) % UInt64(hashedIDs.count))
            while ids.values.contains(id) { id = id + 1 < hashedIDs.upperBound ? id + 1 : hashedIDs.lowerBound }
            ids[name] = id
        }
        return ids
    }

    /// The number of at most four digits with which a name ends, if the name has no other digit.
    private static func number(in name: String) -> Int32? {
        let digits: Substring = name.drop { !$0.isNumber }
        return digits.utf8.count <= 4 ? Int32(digits) : nil
    }
}

extension KafkaUUID {
    /// A topic's id. The cluster's part keeps it apart from the topics of other clusters, and from Kafka's own ids.
    init(topic: UInt64, cluster: String) { self.init(high: fnv1a(Array(cluster.utf8)) | 1, low: topic) }

    /// A cluster's id. Its first bit is 0, so that its text never begins with `-`, which tools take for an option.
    init(cluster: String) {
        let hash = fnv1a(Array(cluster.utf8))
        self.init(high: hash >> 1, low: fnv1a(Array(cluster.utf8), seed: hash))
    }

    /// The 22 characters of URL-safe Base64 that Java's `Uuid.fromString` reads.
    var text: String {
        let bytes = [high, low].flatMap { half in (0..<8).map { UInt8(truncatingIfNeeded: half >> (56 - 8 * $0)) } }
        return String(Data(bytes).base64EncodedString().prefix(22).map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
    }
}
