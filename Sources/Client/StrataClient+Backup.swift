// Copies of a cluster's groups, as a backup needs them: which file belongs where is the caller's business.
internal import GRPCCore
internal import GRPCNIOTransportHTTP2
internal import StrataProtocol
internal import SwiftProtobuf

/// What a copy of one group consists of.
public struct GroupCopy: Sendable {
    public struct File: Hashable, Sendable {
        public var name: String
        public var byteCount: UInt64
        /// CRC-32C of the whole file.
        public var checksum: UInt32
    }

    /// What wrote the files.
    public var format: String
    /// The last entry that the state's files cover, and its term.
    public var index: UInt64
    public var term: UInt64
    /// Offset of the next record behind that entry.
    public var nextOffset: UInt64
    /// The last entry of the copy.
    public var lastIndex: UInt64
    public var files: [File]
}

extension StrataClient {
    /// Copies one group from the member at `address`, with everything that was acknowledged before. Not tried again.
    /// - Parameters:
    ///   - group: `controller`, `keyvalue`, or as `partition-16`.
    ///   - write: gets the bytes of each file in their order. The copy waits for it.
    /// - Throws: ``ClientError``; ``ClientError/Code/unavailable`` when that member can't now, or has no replica.
    public func copyGroup(
        _ group: String, from address: String,
        write: @escaping @Sendable (_ file: String, _ bytes: [UInt8]) async throws -> Void
    ) async throws -> GroupCopy {
        let client = Strata_V1_Backup.Client(wrapping: try pool.connection(to: address))
        let copied: Strata_V1_GroupCopy?
        do {
            copied = try await client.copyGroup(.with { $0.group = group }, options: streamOptions) { response in
                for try await piece in response.messages {
                    if piece.hasSummary { return piece.summary }
                    try await write(piece.file, [UInt8](piece.data))
                }
                return nil
            }
        } catch let error as RPCError {
            if let refusal = ClientError.refusal(error) { throw refusal }
            throw ClientError(
                error.code == .invalidArgument ? .invalid : .unavailable,
                "\(address): \(error.message) (\(error.code))")
        }
        guard let copied else { throw ClientError(.unavailable, "\(address) ended the copy of \(group) too early") }
        return GroupCopy(
            format: copied.format, index: copied.index, term: copied.term, nextOffset: copied.nextOffset,
            lastIndex: copied.lastIndex,
            files: copied.files.map { .init(name: $0.name, byteCount: $0.byteCount, checksum: $0.crc32C) })
    }
}
