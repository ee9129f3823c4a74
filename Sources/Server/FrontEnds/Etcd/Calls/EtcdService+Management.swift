// The calls of an operator, MoveLeader and Defragment. Both need the permission to manage the cluster.
import Base
import Cluster
import FrontEndKit
import GRPCCore
import Raft
import StrataProtocol

extension EtcdService {
    /// Answers MoveLeader or Defragment.
    func manage(_ method: EtcdMethod, _ message: [UInt8], for caller: Caller) async -> Reply {
        do {
            try await admission.perform(.manageCluster, from: caller, rates: .request(bytes: 0)) { _ in
                // Defragment has no work to do: the store has no free pages, and compacts after deletes by itself.
                guard method == .moveLeader else { return }
                let target = try EtcdMethod.numbers(in: RequestFields(message)).first
                try await moveLeader(to: UInt64(bitPattern: target), for: caller)
            }
        } catch let refusal as AccessRefusal {
            return .failure(EtcdError.status(of: refusal))
        } catch let error as RequestError {
            return .failure(EtcdError.status(of: error))
        } catch {
            return .failure(error as? RPCError ?? RPCError(code: .internalError, message: "\(error)"))
        }
        let state = node.etcdState()
        var writer = ProtobufWriter(capacity: EtcdResponseHeader.bytesMax)
        writer.write(state.header(revision: max(state.revision, 1)))
        return .success(writer.bytes)
    }

    /// As in etcd, only the leader takes the call, and it answers once it knows that the target leads.
    private func moveLeader(to id: UInt64, for caller: Caller) async throws {
        let state = node.etcdState()
        guard state.leader == state.memberID else { throw EtcdError.notLeader }
        guard id != state.memberID else { return }
        let members = node.etcdStatus().members
        guard let name = members.first(where: { $0.member.id.rawValue == id && $0.role == .voter })?.member.name
        else { throw EtcdError.badTransferee }
        let note = AuditNote.detail(GroupID.keyValue.description)
        try await admission.perform(.transferLeadership(to: name), from: caller, rates: .paid, audit: note) { _ in
            _ = try await PendingRequests.shared.run(.read) { node.moveLeader(to: name, completion: $0) }.get()
            let deadline = MonotonicClock.now() + EtcdLimits.holdNanoseconds
            while node.etcdState().leader != id {
                guard MonotonicClock.now() < deadline else { throw EtcdError.transferTimedOut }
                try await Task.sleep(for: .nanoseconds(EtcdLimits.holdPauseNanoseconds))
            }
        }
    }
}
