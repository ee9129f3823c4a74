// What a release was told to store: `contents.json` of an archive, as Scripts/lib/keep_release/contents.py writes it.
// Old archives never change, so a field that is added here must be optional.
import Foundation

struct Contents: Decodable {
    struct Key: Decodable {
        var key: Data
        /// Nil if the key was deleted.
        var value: Data?
    }

    /// A session whose writes have each added 1 to the key `counter`.
    struct Session: Decodable {
        var client: UInt64
        /// Of the user who opened it; empty if there were no users.
        var token: String
        var counter: String
        var writes: Int
        var isOpen: Bool
    }

    struct Topic: Decodable {
        /// 0: a replica on every member, as before feature level 2.
        var replicationFactor: UInt32
        /// Those that were set.
        var settings: [String: String]
        var partitions: [Partition]
    }

    struct Partition: Decodable {
        private enum CodingKeys: String, CodingKey {
            case start, records, holes, cleaned
            case abortedOffsets = "aborted"
        }

        /// The first offset, of a record or a hole.
        var start: UInt64
        var records: [Record]
        /// The offsets of the records that cleaning has removed, of aborted records, and of markers.
        var holes: [UInt64]?
        /// The holes that are aborted records.
        var abortedOffsets: [UInt64]?
        /// The offset up to which a compacted partition is cleaned. The later records wait for a round.
        var cleaned: UInt64?

        var end: UInt64 { start + UInt64(records.count + (holes ?? []).count) }
        var offsets: [UInt64] { (start..<end).filter { holes?.contains($0) != true } }
        var uncommittedOffsets: [UInt64] { (offsets + (abortedOffsets ?? [])).sorted() }
    }

    struct Record: Decodable, Equatable {
        var timestamp: Int64
        var key: Data?
        var value: Data?
        var headers: [Header]
    }

    struct Header: Decodable, Equatable {
        var name: String
        var value: Data?
    }

    /// An idempotent producer.
    struct Producer: Decodable {
        var id: Int64
        var topic: String
        var partition: UInt32
        var batches: [Batch]
    }

    struct Batch: Decodable {
        var bytes: Data
        var offset: UInt64
    }

    /// Its topic and its group are noted as they will be when the test has ended it.
    struct OpenTransaction: Decodable {
        var id: String
        var producer: Int64
        var epoch: UInt32
        var number: UInt64
        /// Whether the test commits it, or aborts it.
        var commits: Bool
        var topic: String
        /// Of its records, in each partition.
        var firstOffsets: [UInt64]
        var group: String
        /// What the group has committed before this transaction.
        var groupOffset: UInt64
    }

    struct Group: Decodable {
        var member: Member?
        var offsets: [Offset]
    }

    /// A member that reads all partitions of one topic: a static one, or one of Kafka's classic protocol.
    struct Member: Decodable {
        var id: String
        var epoch: Int32
        var topic: String
        var partitions: UInt32
        var isClassic: Bool?
    }

    struct Offset: Decodable, Hashable {
        var topic: String
        var partition: UInt32
        var offset: UInt64
        var metadata: String
    }

    struct User: Decodable {
        var password: String?
        var roles: [String]
        var tokens: [Token]
    }

    struct Token: Decodable {
        var id: String
        var token: String
        /// Seconds since 1970.
        var expires: Double?
        var isRevoked: Bool
    }

    /// The keys below `kept/`, whose values are in ``Contents/keys`` too, and those below `brief/`.
    struct Keyspace: Decodable {
        var hasHistory: Bool
        /// The revision to which the history was compacted.
        var floor: UInt64
        var records: [KeyRecord]
        /// Keys whose deadline came soon after the archive was made.
        var brief: [KeyRecord]
        /// The seconds of each lease, by its id.
        var leases: [String: Int]
        var changes: [Change]
    }

    struct KeyRecord: Decodable, Equatable {
        var key: String
        var value: String
        var modRevision: UInt64
        var createRevision: UInt64?
        var version: UInt64?
        var lease: String?
        /// Milliseconds since 1970.
        var expires: Double?
    }

    struct Change: Decodable, Equatable {
        var key: String
        /// Nil for a deletion.
        var value: String?
        var modRevision: UInt64
    }

    /// Nil in the archives of levels below 7.
    var featureLevel: Int?
    var keys: [Key]
    /// The values in the databases 1 to 15, by the database's number and the key.
    var databases: [String: [String: String]]?
    /// Those of their keys that have a deadline, by the database's number.
    var expiring: [String: [String]]?
    /// Nil if the store keeps no revisions.
    var keyspace: Keyspace?
    var sessions: [Session]
    var topics: [String: Topic]
    var producers: [Producer]
    var transactionalIDs: [String]?
    var openTransactions: [OpenTransaction]?
    /// The segments of the first node that lack bytes which its journal holds.
    var unsettled: [String]?
    var groups: [String: Group]
    /// The permissions of each role that is not built in.
    var roles: [String: [String]]
    var users: [String: User]

    init(folder: String) throws {
        self = try JSONDecoder().decode(Self.self, from: Data(contentsOf: URL(filePath: folder + "/contents.json")))
    }

    /// The administrator's token; empty if there are no users.
    var adminToken: String { users["admin"]?.tokens.first?.token ?? "" }
}
