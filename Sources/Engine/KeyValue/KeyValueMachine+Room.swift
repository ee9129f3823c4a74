// Tells which commands add data. The leader refuses them while its disk is nearly full, but still accepts deletions.
import Cluster
import Storage

extension KeyValueMachine {
    /// Whether the payload contains a put or an increment.
    public func grows(by payload: [UInt8]) -> Bool {
        if CommandList.isList(payload) {
            return CommandList.decode(payload[...])?.commands.contains(where: \.grows) ?? false
        }
        return (try? WriteBatch(validating: payload))?.grows ?? false
    }
}

extension KeyValueCommand {
    fileprivate var grows: Bool {
        switch action {
        case .write(let batch): batch.grows
        case .increment: true
        case .openSession, .openOwnedSession, .closeSession, .deleteCounting: false
        }
    }
}

extension WriteBatch {
    fileprivate var grows: Bool { contains { $0.kind == .put } }
}
