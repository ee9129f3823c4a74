// Reads all keys and leases through etcd's API, which a Strata cluster serves too.
import Foundation
import KeyValue
import ServerConfig
import StrataProtocol

/// The calls that a move makes. Each throws `CommandError`.
protocol EtcdSource: Sendable {
    /// Names the server in messages, as in "etcd at host:2379".
    var name: String { get }
    /// Returns nil if the answer is too large.
    func range(_ request: Etcdserverpb_RangeRequest) async throws -> Etcdserverpb_RangeResponse?
    func leaseIDs() async throws -> [Int64]
    func timeToLive(of lease: Int64) async throws -> Etcdserverpb_LeaseTimeToLiveResponse
}

extension EtcdSource {
    /// The newest revision, by a linearizable read.
    func revision() async throws -> UInt64 {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data([0])
        request.countOnly = true
        guard let revision = try await range(request)?.header.revision, revision > 0 else {
            throw CommandError.failed("\(name) reports no revision; check the address")
        }
        return UInt64(revision)
    }

    /// The leases that have not ended.
    func leases(_ progress: MoveProgress) async throws -> [LeaseDescription] {
        let ids = try await leaseIDs()
        var leases: [LeaseDescription] = []
        for (done, id) in ids.enumerated() {
            progress.note("read", done, of: ids.count, "leases")
            let answer = try await timeToLive(of: id)
            guard answer.ttl >= 0, answer.grantedTtl > 0 else { continue }
            // etcd rounds the time down to seconds, and a lease must never end early.
            let granted = min(answer.grantedTtl, KeyspaceLimits.leaseSecondsMax)
            let seconds = min(answer.ttl, granted - 1) + 1
            leases.append(LeaseDescription(id: id, grantedSeconds: granted, remainingMilliseconds: seconds * 1000))
        }
        return leases
    }
}

/// All records of one revision, in the order of their keys.
///
/// etcd limits a page only by its number of keys. So the first pages are short, and later ones adapt to the size of the
/// values. etcd also counts the whole requested range for each page, so each request's range ends soon after the page.
final class EtcdPages {
    /// The most keys that the command asks for in one page.
    static let keysMax: Int64 = 1024
    private static let wantedBytes: Int = 4 << 20

    /// The number of all records; 0 before the first one is read.
    private(set) var count: Int = 0
    private let source: any EtcdSource
    private var request: Etcdserverpb_RangeRequest = Etcdserverpb_RangeRequest()
    private var page: ArraySlice<Mvccpb_KeyValue> = []
    private var received: Int = 0
    private var hasMore: Bool = true
    private var reach: KeyReach = KeyReach()

    init(of source: any EtcdSource, at revision: UInt64) {
        self.source = source
        // These two zero bytes mean all keys.
        request.key = Data([0])
        request.rangeEnd = Data([0])
        request.revision = Int64(clamping: revision)
        request.limit = 8
    }

    /// The next record; nil after the last.
    func next() async throws -> KeyRecord? {
        while page.isEmpty, hasMore { try await readPage() }
        return page.popFirst().map {
            KeyRecord(
                key: Array($0.key), value: Array($0.value), modRevision: UInt64(clamping: $0.modRevision),
                createRevision: UInt64(clamping: $0.createRevision), version: UInt64(clamping: $0.version),
                lease: $0.lease)
        }
    }

    private func readPage() async throws {
        guard let answer = try await source.range(request) else {
            guard request.limit > 1 else {
                throw CommandError.failed(
                    "\(source.name) can't send the first key at or after "
                        + "\(CopyComparison.name(of: Array(request.key))), because its value is too large; "
                        + "delete it or make it smaller")
            }
            request.limit = max(request.limit / 8, 1)
            return
        }
        if received == 0 { count = Int(clamping: answer.count) }
        let end = request.rangeEnd == Data([0]) ? nil : request.rangeEnd
        var bytes = 0
        for record in answer.kvs {
            guard !record.key.lexicographicallyPrecedes(request.key),
                end.map(record.key.lexicographicallyPrecedes) ?? true
            else { throw inconsistency }
            request.key = record.key + Data([0])
            bytes += record.key.count + record.value.count
        }
        received += answer.kvs.count
        hasMore = answer.more || end != nil
        guard answer.more ? !answer.kvs.isEmpty && received < count : hasMore || received == count else {
            throw inconsistency
        }
        page = answer.kvs[...]
        if answer.more, let first = answer.kvs.first, let last = answer.kvs.last {
            reach = KeyReach(from: Array(first.key), to: Array(last.key))
        } else {
            if let end { request.key = end }
            if answer.kvs.count < request.limit / 2 + 1 { reach.widen(wasEmpty: answer.kvs.isEmpty) }
        }
        let isNearEnd = count - received <= 4 * request.limit
        request.rangeEnd = Data((isNearEnd ? nil : reach.end(after: Array(request.key))) ?? [0])
        guard !answer.kvs.isEmpty else { return }
        let fitting = Int64(answer.kvs.count * Self.wantedBytes / max(bytes, 1))
        request.limit = max(min(fitting, request.limit * 2, Self.keysMax), 1)
    }

    private var inconsistency: CommandError {
        .failed(
            "\(source.name) reports \(count) keys, but sent another number of them or sent them out of order; "
                + "check that member's data, or give another member")
    }
}
