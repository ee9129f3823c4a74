// Transactions, and the writes that are one step of a transaction.
internal import GRPCCore
internal import StrataProtocol

extension StrataClient {
    /// Runs `success` if all conditions hold, and `failure` if not, as one atomic change.
    ///
    /// If the answer is lost, the client sends the transaction again. It applies once and returns its first result.
    ///
    /// ```swift
    /// let result = try await client.transaction(
    ///     if: [.isAbsent("owner")], then: [.put("owner", "ada")], else: [.get("owner")])
    /// if !result.succeeded { print(result.results[0].records[0].valueText) }
    /// ```
    @discardableResult
    public func transaction(
        if conditions: [KeyPredicate] = [], then success: [KeyStep], else failure: [KeyStep] = []
    ) async throws -> KeyTransactionResult {
        try await run(TransactionPlan(conditions: conditions, success: success, failure: failure))
    }

    /// Stores a value that is deleted when the lease with this id ends.
    /// - Returns: the revision of the write.
    /// - Throws: ``ClientError/Reason/leaseEnded`` if there is no such lease.
    @discardableResult
    public func put(_ key: some KeyValueBytes, _ value: some KeyValueBytes, lease: Int64) async throws -> UInt64 {
        try await transaction(then: [.put(key, value, lease: lease)]).revision
    }

    /// Stores a value if all conditions hold.
    /// - Returns: the revision of the write; nil if a condition did not hold.
    public func put(
        _ key: some KeyValueBytes, _ value: some KeyValueBytes, if conditions: [KeyPredicate], lease: Int64? = nil
    ) async throws -> UInt64? {
        let result = try await transaction(if: conditions, then: [.put(key, value, lease: lease)])
        return result.succeeded ? result.revision : nil
    }

    /// Deletes the selected keys under one revision.
    /// - Returns: the number of keys that were deleted.
    @discardableResult
    public func deleteKeys(_ keys: KeySelection) async throws -> Int {
        guard case .delete(let count, _)? = try await transaction(then: [.delete(keys)]).results.first else { return 0 }
        return count
    }

    func run(_ plan: TransactionPlan, isIdempotent: Bool = false) async throws -> KeyTransactionResult {
        let method = Etcdserverpb_KV.Method.Txn.descriptor
        let response: Etcdserverpb_TxnResponse
        if plan.canWrite {
            response = try await write(method, plan.message, isIdempotent: isIdempotent)
        } else {
            response = try await ask(method, plan.message)
        }
        guard let result = plan.result(response, revision: UInt64(clamping: response.header.revision)) else {
            throw ClientError(.unknown, "the answer does not match the transaction, which may have been carried out")
        }
        return result
    }
}
