// Copies a cluster's Raft groups for a backup. The caller decides where the files are stored.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol
internal import SwiftProtobuf

/// The summary of a copy of one Raft group.
public struct GroupCopy: Sendable {
    /// One file of the copy.
    public struct File: Hashable, Sendable {
        /// The file's name within the copy.
        public var name: String
        /// The size of the file.
        public var byteCount: UInt64
        /// CRC-32C of the whole file.
        public var checksum: UInt32
    }

    /// The name of the files' format.
    public var format: String
    /// The index of the last entry that the state's files cover.
    public var index: UInt64
    /// The term of the entry at `index`.
    public var term: UInt64
    /// The offset of the first record after the entry at `index`.
    public var nextOffset: UInt64
    /// The last entry of the copy.
    public var lastIndex: UInt64
    /// The files that were copied.
    public var files: [File]
}

/// A step of a backup's cut; see `CutStep` in backup.proto.
package enum BackupCutStep: Sendable {
    case hold, keep, release
}

/// A node's answer to a step of a cut.
package enum BackupCutAnswer: Hashable, Sendable {
    case done
    /// The cluster can have no transactions, as far as the node knows.
    case needless
    /// The cut has lapsed, or its number is too low.
    case refused(String)
}

extension StrataClient {
    /// Copies one group from a member, with all writes that were acknowledged before. The call is not retried.
    /// - Parameters:
    ///   - group: `controller`, `keyvalue`, or a name like `partition-16`.
    ///   - address: host:port of the member's gRPC listener.
    ///   - write: receives the chunks of each file in order. The copy waits for it.
    /// - Throws: ``ClientError/Code/unavailable`` if the member can't serve the copy now, or has no replica.
    public func copyGroup(
        _ group: String, from address: String,
        write: @escaping @Sendable (_ file: String, _ bytes: [UInt8]) async throws -> Void
    ) async throws -> GroupCopy {
        try await copyGroup(group, from: address, before: 0, write: write)
    }

    /// - Parameter cut: a partition's copy ends before the first commit that follows this cut; 0 for none.
    package func copyGroup(
        _ group: String, from address: String, before cut: UInt64,
        write: @escaping @Sendable (_ file: String, _ bytes: [UInt8]) async throws -> Void
    ) async throws -> GroupCopy {
        let request = Strata_V1_CopyGroupRequest.with { ($0.group, $0.cut) = (group, cut) }
        let client = Strata_V1_Backup.Client(wrapping: try pool.connection(to: address))
        let copied: Strata_V1_GroupCopy?
        do {
            copied = try await client.copyGroup(request, options: streamOptions) { response in
                for try await chunk in response.messages {
                    if chunk.hasSummary { return chunk.summary }
                    try await write(chunk.file, [UInt8](chunk.data))
                }
                return nil
            }
        } catch let error as RPCError {
            throw Self.backupFailure(error, at: address)
        }
        guard let copied else { throw ClientError(.unavailable, "\(address) ended the copy of \(group) too early") }
        return GroupCopy(
            format: copied.format, index: copied.index, term: copied.term, nextOffset: copied.nextOffset,
            lastIndex: copied.lastIndex,
            files: copied.files.map { .init(name: $0.name, byteCount: $0.byteCount, checksum: $0.crc32C) })
    }

    /// Asks one node to take a step of a cut. The call is not retried.
    /// - Throws: ``ClientError/Code/unavailable`` if it is unknown whether the step was taken.
    package func cut(
        _ step: BackupCutStep, number: UInt64, at address: String, within timeout: Duration
    ) async throws -> BackupCutAnswer {
        let client = Strata_V1_Backup.Client(wrapping: try pool.connection(to: address))
        let request = Strata_V1_CutRequest.with {
            $0.number = number
            $0.step =
                switch step {
                case .hold: .hold
                case .keep: .keep
                case .release: .release
                }
        }
        do {
            let response = try await clock.throwingCall(within: timeout, streamOptions) {
                try await client.cut(request, options: $0)
            }
            return response.isNeeded ? .done : .needless
        } catch let error as RPCError {
            if error.code == .aborted { return .refused(error.message) }
            throw Self.backupFailure(error, at: address)
        }
    }

    private static func backupFailure(_ error: RPCError, at address: String) -> ClientError {
        ClientError.refusal(error)
            ?? ClientError(
                error.code == .invalidArgument ? .invalid : .unavailable,
                "\(address): \(error.message) (\(error.code))")
    }
}
