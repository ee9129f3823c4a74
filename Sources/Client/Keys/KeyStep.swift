// The steps of a transaction, and their results.
internal import Foundation
internal import StrataProtocol

/// One step of a transaction. A list of steps may write each key only once.
public struct KeyStep: Hashable, Sendable {
    fileprivate enum Kind: Hashable, Sendable {
        case get(KeySelection, KeyReadOptions)
        case put(Etcdserverpb_PutRequest)
        case delete(Etcdserverpb_DeleteRangeRequest)
        case transaction(TransactionPlan)
    }

    fileprivate let kind: Kind

    /// Reads a key or a range. It sees the steps before it.
    public static func get(_ keys: KeySelection, options: KeyReadOptions = KeyReadOptions()) -> KeyStep {
        KeyStep(kind: .get(keys, options))
    }

    /// Stores a value. With the id of a `lease`, the key is deleted when that lease ends.
    public static func put(
        _ key: some KeyValueBytes, _ value: some KeyValueBytes, lease: Int64? = nil, returnsPrevious: Bool = false
    ) -> KeyStep {
        var request = Etcdserverpb_PutRequest()
        request.key = Data(key.storedBytes)
        request.value = Data(value.storedBytes)
        request.lease = lease ?? 0
        request.prevKv = returnsPrevious
        return KeyStep(kind: .put(request))
    }

    /// Deletes a key or a range.
    public static func delete(_ keys: KeySelection, returnsPrevious: Bool = false) -> KeyStep {
        var request = Etcdserverpb_DeleteRangeRequest()
        request.key = keys.start
        request.rangeEnd = keys.end
        request.prevKv = returnsPrevious
        return KeyStep(kind: .delete(request))
    }

    /// Runs a transaction within the transaction.
    public static func transaction(
        if conditions: [KeyPredicate], then success: [KeyStep], else failure: [KeyStep] = []
    ) -> KeyStep {
        KeyStep(kind: .transaction(TransactionPlan(conditions: conditions, success: success, failure: failure)))
    }

    fileprivate var canWrite: Bool {
        switch kind {
        case .get: false
        case .put, .delete: true
        case .transaction(let plan): plan.canWrite
        }
    }

    fileprivate var message: Etcdserverpb_RequestOp {
        var message = Etcdserverpb_RequestOp()
        switch kind {
        case .get(let keys, let options): message.requestRange = options.request(for: keys)
        case .put(let request): message.requestPut = request
        case .delete(let request): message.requestDeleteRange = request
        case .transaction(let plan): message.requestTxn = plan.message
        }
        return message
    }

    /// Converts the response to this step's result. Returns nil if the response does not match the step.
    fileprivate func result(_ response: Etcdserverpb_ResponseOp, revision: UInt64) -> KeyStepResult? {
        switch (kind, response.response) {
        case (.get(let keys, let options), .responseRange(let range)?):
            .get(KeyPage(range, of: keys, revision: options.revision ?? revision))
        case (.put, .responsePut(let put)?):
            .put(previous: put.hasPrevKv ? StoredKey(put.prevKv) : nil)
        case (.delete, .responseDeleteRange(let deletion)?):
            .delete(count: Int(clamping: deletion.deleted), previous: deletion.prevKvs.map(StoredKey.init))
        case (.transaction(let plan), .responseTxn(let nested)?):
            plan.result(nested, revision: revision).map(KeyStepResult.transaction)
        default: nil
        }
    }
}

/// The result of one step of a transaction.
public enum KeyStepResult: Hashable, Sendable {
    /// The records that were read.
    case get(KeyPage)
    /// The record that the put replaced, if there was one and the step asked for it.
    case put(previous: StoredKey?)
    /// The number of deleted keys, and their records if the step asked for them.
    case delete(count: Int, previous: [StoredKey])
    /// The result of a nested transaction.
    case transaction(KeyTransactionResult)

    /// The records that the step read, replaced or deleted.
    public var records: [StoredKey] {
        switch self {
        case .get(let page): page.records
        case .put(let previous): previous.map { [$0] } ?? []
        case .delete(_, let previous): previous
        case .transaction(let nested): nested.results.flatMap(\.records)
        }
    }
}

/// The result of a transaction.
public struct KeyTransactionResult: Hashable, Sendable {
    /// Whether all conditions held.
    public var succeeded: Bool
    /// The store's revision after the transaction. All its writes have this revision.
    public var revision: UInt64
    /// One result for each step of the list that ran.
    public var results: [KeyStepResult]
}

/// A transaction before it is sent.
struct TransactionPlan: Hashable, Sendable {
    let conditions: [KeyPredicate]
    let success: [KeyStep]
    let failure: [KeyStep]

    var canWrite: Bool { success.contains(where: \.canWrite) || failure.contains(where: \.canWrite) }

    var message: Etcdserverpb_TxnRequest {
        var message = Etcdserverpb_TxnRequest()
        message.compare = conditions.map(\.message)
        message.success = success.map(\.message)
        message.failure = failure.map(\.message)
        return message
    }

    /// Nil if the responses don't match the steps.
    func result(_ response: Etcdserverpb_TxnResponse, revision: UInt64) -> KeyTransactionResult? {
        let steps = response.succeeded ? success : failure
        let results = zip(steps, response.responses).compactMap { $0.result($1, revision: revision) }
        guard results.count == steps.count else { return nil }
        return KeyTransactionResult(succeeded: response.succeeded, revision: revision, results: results)
    }
}
