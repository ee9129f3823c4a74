// Tells which commands add data. The leader refuses them while its disk is nearly full, but still accepts deletions.
import Cluster
import Storage

extension KeyValueMachine {
    /// Whether the payload contains a command that may store data.
    package func grows(by payload: [UInt8]) -> Bool {
        if CommandList.isList(payload) {
            return CommandList.decode(payload[...])?.commands.contains(where: \.grows) ?? false
        }
        return (try? WriteBatch(validating: payload))?.grows ?? false
    }
}

extension KeyValueCommand {
    var grows: Bool {
        switch action {
        case .write(let batch): batch.grows
        case .increment, .expiringWrite: true
        case .steps(let steps): steps.traits.contains(.stores)
        case .request(let request): request.grows
        case .openSession, .openOwnedSession, .closeSession, .deleteCounting, .maintenance: false
        }
    }
}

extension KeyspaceRequest {
    fileprivate var grows: Bool {
        switch self {
        case .transaction: canWrite && !onlyDeletes
        case .grantLease: true
        case .renewLease, .revokeLease, .describeLease, .listLeases, .compact, .setHistory: false
        }
    }
}

extension WriteBatch {
    fileprivate var grows: Bool { contains { $0.kind == .put } }
}
