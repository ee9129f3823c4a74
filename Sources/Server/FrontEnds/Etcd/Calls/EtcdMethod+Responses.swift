// Translates the store's answers into the responses of the services KV and Lease.
import Base
import GRPCCore
import KeyValue

extension EtcdMethod {
    /// Encodes the answer to a request of this method.
    /// - Throws: the status of a refusal.
    func response(
        to request: KeyspaceRequest, _ outcome: KeyspaceAnswer.Outcome, header: EtcdResponseHeader
    ) throws(RPCError) -> [UInt8] {
        if case .transaction(let succeeded, let results) = outcome, case .transaction = request {
            let whole: StepResult = .transaction(succeeded: succeeded, results: results)
            let result = self == .txn ? whole : results.first ?? whole
            var writer = ProtobufWriter(capacity: result.responseBytes)
            writer.write(header)
            writer.write(result, endingAt: header.revision)
            return writer.bytes
        }
        var writer = ProtobufWriter(capacity: EtcdResponseHeader.bytesMax + 40)
        writer.write(header)
        switch (outcome, request) {
        case (.lease(let lease), .describeLease):
            writer.write(2, integer: lease.id)
            writer.write(3, integer: lease.remainingMilliseconds / 1000)
            writer.write(4, integer: lease.grantedSeconds)
            for key in lease.keys { writer.write(5, bytes: key) }
        case (.lease(let lease), _):
            writer.write(2, integer: lease.id)
            writer.write(3, integer: lease.grantedSeconds)
        case (.leases(let ids), _):
            for id in ids { writer.write(2) { $0.write(1, integer: id) } }
        // For these two, a lease that is gone is no error: its time to live is 0 and -1.
        case (.refused(.leaseNotFound), .renewLease(let id)): writer.write(2, integer: id)
        case (.refused(.leaseNotFound), .describeLease(let id, _)):
            writer.write(2, integer: id)
            writer.write(3, integer: -1)
        // A new etcd can be compacted to its first revision, where a new history begins.
        case (.refused(.compacted(oldestRevision: 1)), .compact): break
        case (.refused(let refusal), _): throw EtcdError.status(of: refusal)
        case (.done, _), (.transaction, _): break
        }
        return writer.bytes
    }
}
