// Streams copies of a node's groups over gRPC. A chunk is read from disk only when the connection can send it, so that
// a slow reader delays only its own copy.
import Cluster
import ConsumerGroups
import Foundation
package import FrontEndKit
import GRPCCore
package import GroupService
import Raft
package import StrataNode
import StrataProtocol
import SwiftProtobuf

/// `strata.v1.Backup` over a node's groups.
package struct BackupGRPCService: Strata_V1_Backup.SimpleServiceProtocol {
    /// How long a copy may take to begin: the store flushes its memory to files first. A chunk may
    /// wait as long for memory.
    static let beginMilliseconds: Int64 = 60_000

    let backups: ServiceHandle<NodeBackup>
    let transactions: ServiceHandle<ReplicatedGroups>
    /// Reads the files.
    private let reading = DispatchQueue(label: "strata-backup", qos: .utility)

    package init(backups: ServiceHandle<NodeBackup>, transactions: ServiceHandle<ReplicatedGroups>) {
        self.transactions = transactions
        self.backups = backups
    }

    func copyGroup(
        request: Strata_V1_CopyGroupRequest, response: RPCWriter<Strata_V1_GroupPiece>, context: ServerContext
    ) async throws {
        guard let group = GroupID(parsing: request.group) else {
            throw RPCError(
                code: .invalidArgument,
                message: "'\(request.group.excerpt)' is not a group; write controller, keyvalue or partition-16")
        }
        let copy = try await backups.call(.read, within: Self.beginMilliseconds) {
            $0.backup(group, before: request.cut, completion: $1)
        }.orStatus()
        // Releasing the last reference deletes the copy's files, so release it on the I/O queue.
        defer { reading.async { withExtendedLifetime(copy) {} } }
        let slot = ReadSlot.current
        defer { slot.end() }
        while true {
            let grant = try await reserveChunk(in: slot)
            defer { withExtendedLifetime(grant) {} }
            guard let chunk = try await next(of: copy) else { break }
            try await response.write(
                .with {
                    $0.file = chunk.file
                    $0.data = Data(chunk.bytes)
                })
        }
        try await response.write(.with { $0.summary = Strata_V1_GroupCopy(copy) })
    }

    func cut(request: Strata_V1_CutRequest, context: ServerContext) async throws -> Strata_V1_CutResponse {
        let steps: [Strata_V1_CutStep: CutStep] = [.hold: .hold, .keep: .keep, .release: .release]
        guard let step = steps[request.step], request.number > 0 else {
            throw RPCError(code: .invalidArgument, message: "Cut needs a known 'step' and a 'number' above 0")
        }
        let result = await transactions.call(.write) { $0.cut(step, number: request.number, completion: $1) }
        // The other refusals are temporary, such as that of one backup too many.
        if case .failure(let error) = result, case .invalid(let what, _) = error, let reason = what.transactionRefusal {
            throw RPCError(code: reason == .invalidState ? .aborted : .unavailable, message: "\(error)")
        }
        let isNeeded = try result.orStatus()
        return .with { $0.isNeeded = isNeeded }
    }

    /// Waits until the connection and the node have memory for a chunk, and for the two copies that encoding makes.
    private func reserveChunk(in slot: ReadSlot) async throws -> MemoryGrant {
        repeat {
            guard await slot.begin(for: GroupBackup.chunkBytes) != nil else {
                throw BrokerGRPCService.shuttingDown(nil, "copy")
            }
        } while !slot.keep(GroupBackup.chunkBytes)
        let bytes = 3 * GroupBackup.chunkBytes
        if let grant = slot.memory.acquire(bytes, for: .answers) { return grant }
        var ticket: MemoryBudget.Ticket?
        defer { if let ticket { slot.memory.cancel(ticket) } }
        return try await PendingRequests.shared.run(.read, within: Self.beginMilliseconds) { answer in
            ticket = slot.memory.wait(for: bytes, of: .answers) { answer(.success($0)) }
        }.orStatus()
    }

    private func next(of copy: GroupBackup) async throws -> GroupBackup.Chunk? {
        let result = await withCheckedContinuation { continuation in
            reading.async {
                continuation.resume(returning: Result { () throws(SnapshotFailure) in try copy.next() })
            }
        }
        do {
            return try result.get()
        } catch {
            throw RequestError.unavailable("the backup can't go on: \(error)").status
        }
    }
}

extension Strata_V1_GroupCopy {
    init(_ copy: GroupBackup) {
        self.init()
        format = copy.format
        index = copy.point.index
        term = copy.point.term
        nextOffset = copy.nextOffset
        lastIndex = copy.lastIndex
        files = copy.files.map { file in
            .with {
                $0.name = file.name
                $0.byteCount = file.byteCount
                $0.crc32C = file.checksum
            }
        }
    }
}
