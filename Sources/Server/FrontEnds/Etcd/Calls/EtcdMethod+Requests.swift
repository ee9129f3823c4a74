// Translates the requests of the services KV and Lease into operations of the request layer.
import FrontEndKit
import GRPCCore
import KeyValue
import ServerConfig

extension EtcdMethod {
    /// Whether the answers have versions and creation revisions, which are only right with history.
    var needsHistory: Bool {
        switch self {
        case .range, .put, .deleteRange, .txn, .compact, .watch: true
        case .hashKV, .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign: true
        default: false
        }
    }

    /// Decodes and checks a request; nil for a method that is not one operation of the store.
    /// - Parameters:
    ///   - session: the header `strata-session`.
    ///   - pageBytesMax: for a Range in ascending order of keys. A page in any other order reads the whole range.
    func operation(
        for message: [UInt8], session: String? = nil, settings: EtcdSettings, pageBytesMax: Int = .max
    ) throws(RPCError) -> KeyOperation? {
        var sequence: WriteSequence?
        if let session { sequence = try Self.sequence(session) }
        guard let operation = try operation(RequestFields(message), sequence, settings, pageBytesMax) else {
            return nil
        }
        guard message.count > settings.writeBytesMax else { return operation }
        guard operation.canWrite else { return operation }
        throw EtcdError.requestTooLarge
    }

    private func operation(
        _ message: RequestFields, _ session: WriteSequence?, _ settings: EtcdSettings, _ pageBytesMax: Int
    ) throws(RPCError) -> KeyOperation? {
        let request: KeyspaceRequest
        var isSerializable = false
        switch self {
        case .range:
            var range = try RangeMessage(message)
            // An answer that holds all keys of its range needs no second walk to count them.
            range.query.countsAll = !range.query.returnsAllKeys
            if range.query.sortTarget == .key, !range.query.isDescending { range.query.pageBytesMax = pageBytesMax }
            (request, isSerializable) = (.only(.range(range.query)), range.isSerializable)
        case .put:
            let put = try KeyPut(message)
            // Such a put needs no more of an answer than its revision.
            if session == nil, put.lease == 0, !put.returnsPrevious, let value = put.value {
                return .write(.put(key: put.key, value: value), session: nil)
            }
            request = .only(.put(put))
        case .deleteRange: request = .only(try TransactionStep(deleting: message))
        case .txn:
            let read = try TxnReader.read(message, settings: settings)
            (request, isSerializable) = (.transaction(read.transaction.whole), read.isSerializable)
        case .compact:
            let revision = try Self.numbers(in: message).first
            guard revision >= 0 else { throw EtcdError.compacted }
            request = .compact(revision: UInt64(revision))
        case .leaseGrant:
            let (seconds, id) = try Self.numbers(in: message)
            guard seconds <= KeyspaceLimits.leaseSecondsMax else { throw EtcdError.leaseTooLong }
            request = .grantLease(id: id, seconds: max(seconds, EtcdLimits.leaseSecondsMin))
        case .leaseRevoke: request = .revokeLease(id: try Self.numbers(in: message).first)
        case .leaseKeepAlive: request = .renewLease(id: try Self.numbers(in: message).first)
        case .leaseTimeToLive:
            let (id, withKeys) = try Self.numbers(in: message)
            request = .describeLease(id: id, withKeys: withKeys != 0)
        case .leaseLeases: request = .listLeases
        case .watch, .memberList, .alarm, .status, .authenticate, .defragment, .hashKV, .moveLeader: return nil
        case .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign: return nil
        }
        return .keyspace(request, session: session, consistency: isSerializable ? .stale : .linearizable)
    }

    /// Fields 1 and 2 of a message in which both are numbers.
    static func numbers(in message: RequestFields) throws(RPCError) -> (first: Int64, second: Int64) {
        var fields = message
        var numbers: (first: Int64, second: Int64) = (0, 0)
        while let field: UInt64 = try fields.nextField() {
            switch field {
            case 1: numbers.first = try fields.integer()
            case 2: numbers.second = try fields.integer()
            default: break
            }
        }
        return numbers
    }

    private static func sequence(_ header: String) throws(RPCError) -> WriteSequence {
        let parts: [Substring] = header.split(separator: ",", maxSplits: 2, omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt64($0) }
        guard numbers.count == 3 else { throw EtcdError.malformedSession }
        return WriteSequence(client: numbers[0], sequence: numbers[1], acknowledged: numbers[2])
    }
}

extension KeyspaceRequest {
    /// A transaction of one step.
    static func only(_ step: TransactionStep) -> KeyspaceRequest { .transaction(KeyTransaction(then: [step])) }
}

extension RangeQuery {
    fileprivate var returnsAllKeys: Bool {
        limit == 0 && modRevisions == 0...UInt64.max && createRevisions == 0...UInt64.max
    }
}
