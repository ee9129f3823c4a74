// `Server etcd import` publishes a folder only if it equals etcd, whatever happens to etcd meanwhile.
import Cluster
import FileIO
import Foundation
import KeyValue
import ServerConfig
import SimulatedIO
import Storage
import StrataNode
import StrataProtocol
import SuiteTraits
import Synchronization
import Testing

@testable import ServerCommands

/// An etcd that is at revision 100, and at 101 once its leases were listed.
private final class ChangingEtcd: EtcdSource {
    struct State {
        var records: [KeyRecord]
        /// The seconds that remain, of 60.
        var leases: [Int64: Int64] = [7: 20]
    }

    let name: String = "etcd"
    /// etcd counts the whole range for each page. A call is reckoned as ten keys.
    let counted = Atomic<Int>(0)
    private let states: [State]
    private let answerBytesMax: Int
    private let whenListed: @Sendable () throws -> Void
    private let listings = Atomic<Int>(0)

    init(
        _ first: State, then second: State? = nil, answerBytesMax: Int = .max,
        whenListed: @escaping @Sendable () throws -> Void = {}
    ) {
        states = [first] + (second.map { [$0] } ?? [])
        self.answerBytesMax = answerBytesMax
        self.whenListed = whenListed
    }

    private var newest: Int { min(listings.load(ordering: .relaxed), states.count - 1) }

    func range(_ request: Etcdserverpb_RangeRequest) -> Etcdserverpb_RangeResponse? {
        var answer = Etcdserverpb_RangeResponse()
        answer.header.revision = Int64(100 + newest)
        if request.countOnly { return answer }
        let records = states[Int(request.revision) - 100].records
        func place(of key: Data) -> Int {
            var range = records.indices
            while let middle = range.dropFirst(range.count / 2).first {
                let isBefore = records[middle].key.lexicographicallyPrecedes(key)
                range = isBefore ? middle + 1..<range.upperBound : range.lowerBound..<middle
            }
            return range.lowerBound
        }
        let end = request.rangeEnd == Data([0]) ? records.count : place(of: request.rangeEnd)
        let rest = records[place(of: request.key)..<end]
        counted.add(rest.count + 10, ordering: .relaxed)
        answer.kvs = rest.prefix(Int(request.limit)).map { record in
            var sent = Mvccpb_KeyValue()
            (sent.key, sent.value, sent.lease) = (Data(record.key), Data(record.value), record.lease)
            (sent.modRevision, sent.createRevision) = (Int64(record.modRevision), Int64(record.createRevision))
            sent.version = Int64(record.version)
            return sent
        }
        answer.count = Int64(rest.count)
        answer.more = rest.count > answer.kvs.count
        return answer.kvs.reduce(0) { $0 + $1.value.count } > answerBytesMax ? nil : answer
    }

    func leaseIDs() throws -> [Int64] {
        try whenListed()
        defer { listings.add(1, ordering: .relaxed) }
        return Array(states[newest].leases.keys)
    }

    func timeToLive(of lease: Int64) -> Etcdserverpb_LeaseTimeToLiveResponse {
        var answer = Etcdserverpb_LeaseTimeToLiveResponse()
        answer.ttl = states[newest].leases[lease] ?? -1
        answer.grantedTtl = 60
        return answer
    }
}

@Suite(.shared) struct EtcdImportTests {
    /// Every hundredth has the lease 7.
    private static let records: [KeyRecord] = (0..<300).map { (number: Int) -> KeyRecord in
        KeyRecord(
            key: Array("key\(1000 + number)".utf8), value: [UInt8](repeating: 1, count: number < 250 ? 10 : 50_000),
            modRevision: 100, createRevision: UInt64(2 + number % 90), version: 3, lease: number % 100 == 0 ? 7 : 0)
    }

    private let disk = SimulatedFileSystem(seed: 1)

    private func move(_ etcd: ChangingEtcd, allowsWrites: Bool = false) async throws -> EtcdImport.Result {
        let folder = try NewDataFolder(
            path: "data", name: "node1", address: ListenAddress(host: "node1", port: 1), fileSystem: disk)
        return try await EtcdImport(source: etcd, allowsWrites: allowsWrites, progress: MoveProgress { _ in })
            .fill(folder)
    }

    /// The message of a move that fails, and must leave nothing.
    private func failure(of etcd: ChangingEtcd) async throws -> String {
        let error = await #expect(throws: CommandError.self) { try await move(etcd) }
        #expect(try !disk.exists("data"))
        return error?.description ?? ""
    }

    @Test func theFolderHasAllRecordsAndSurvivesAPowerCut() async throws {
        let result = try await move(ChangingEtcd(.init(records: Self.records), answerBytesMax: 200_000))
        #expect(result.comparison.summary == "300 keys and 1 lease are the same as in etcd")
        #expect(result.copiedRevision == 100 && (1 << 32..<100_000_000_000_000).contains(result.firstRevision))
        disk.crash()

        #expect(try DataFolder(path: "data", name: "node1", fileSystem: disk).identity.cluster?.members.count == 1)
        let keys = try ImportedKeyspace(try ImportedCluster.openKeys(in: "data", fileSystem: disk))
        var stored = try keys.records(from: [])
        while let last = stored.last, stored.count < 300 {
            let page = try keys.records(from: last.key + [0])
            try #require(!page.isEmpty)
            stored += page
        }
        #expect(stored == Self.records && keys.revision == result.firstRevision)
        #expect(try keys.leases() == [LeaseDescription(id: 7, grantedSeconds: 60, remainingMilliseconds: 21_000)])
    }

    @Test(arguments: ["/registry/pods/%08d", "%d", "%x/a/long/name"])
    func pagesCostEtcdAFewWalksOfItsKeys(format: String) async throws {
        let keys = (0..<40_000).map { Array(String(format: format, $0 * 7).utf8) }
            .sorted { $0.lexicographicallyPrecedes($1) }
        let etcd = ChangingEtcd(.init(records: keys.map { KeyRecord(key: $0, value: [], modRevision: 1) }))
        let pages = EtcdPages(of: etcd, at: 100)
        var found: [[UInt8]] = []
        while let record = try await pages.next() { found.append(record.key) }
        // Pages that reach to the end would cost over 20 walks.
        #expect(found == keys && etcd.counted.load(ordering: .relaxed) < 12 * keys.count)
    }

    @Test func anEmptyEtcdMoves() async throws {
        let result = try await move(ChangingEtcd(.init(records: [], leases: [:])))
        #expect(result.comparison.summary == "0 keys and 0 leases are the same as in etcd")
    }

    @Test func noNodeStartsDuringTheMove() async throws {
        let etcd = ChangingEtcd(.init(records: Self.records)) { [disk] in
            #expect(throws: ServerError.self) { try DataFolder(path: "data", name: nil, fileSystem: disk) }
            throw CommandError.failed("etcd is gone")
        }
        #expect(try await failure(of: etcd) == "etcd is gone")
    }

    @Test(arguments: 0..<6) func aWriteFailsTheMoveUnlessItIsAllowed(change: Int) async throws {
        var later = ChangingEtcd.State(records: Self.records)
        switch change {
        case 0: later.records[1].value = []
        case 1: later.records[1].modRevision = 101
        case 2: later.records.removeLast()
        case 3: later.records.removeFirst()
        case 4: later.records.append(KeyRecord(key: [0xFF], modRevision: 101, createRevision: 101, version: 1))
        default: later.leases[26] = 5
        }
        let difference = [
            "'key1001' has a different value", "'key1001' has a different revision", "'key1299' is not in etcd",
            "'key1000' is not in etcd", #"'\xFF' is only in etcd"#, "the lease 1a is only in etcd",
        ][change]
        #expect(try await failure(of: ChangingEtcd(.init(records: Self.records), then: later)).contains(difference))
        let result = try await move(ChangingEtcd(.init(records: Self.records), then: later), allowsWrites: true)
        #expect(result.copiedRevision == 100 && result.newestRevision == 101)
    }

    @Test func aLeaseThatEndsIsNoWrite() async throws {
        let later = ChangingEtcd.State(records: Self.records.filter { $0.lease == 0 }, leases: [:])
        let result = try await move(ChangingEtcd(.init(records: Self.records), then: later))
        #expect(
            result.comparison.summary
                == "297 keys and 0 leases are the same as in etcd; expired leases have deleted 3 more keys in etcd")
    }

    @Test func keysThatCannotMoveAreNamed() async throws {
        let large = ChangingEtcd(.init(records: Self.records), answerBytesMax: 1000)
        let start = try #require(try await failure(of: large).firstMatch(of: /at or after '(.+)', because/)).1
        #expect("key1249" < start && start <= "key1250")
        let reserved = KeyRecord(key: KeyValueLimits.reservedPrefix, modRevision: 2, createRevision: 2, version: 1)
        let message = try await failure(of: ChangingEtcd(.init(records: [reserved])))
        #expect(message.contains(#"'\x00\xFFstrata\x00'"#) && message.contains("reserved"))
        #expect(try await failure(of: ChangingEtcd(.init(records: Self.records.reversed()))).contains("out of order"))
    }

    @Test func progressComesAtAFixedPace() {
        let start = ContinuousClock.now
        var lines: [String] = []
        let progress = MoveProgress(start: start) { lines.append($0) }
        for done in 1...5 { progress.note("copied", done, of: 5, "keys", now: start + .seconds(done)) }
        #expect(lines == ["copied 2 of 5 keys", "copied 4 of 5 keys"])
    }
}
