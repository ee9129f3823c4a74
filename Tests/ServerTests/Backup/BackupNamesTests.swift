// File names come from a server or from a manifest. No name may lead out of the backup's folder.
import FileIO
import GRPCCore
import SimulatedIO
import StrataClient
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import ServerCommands
@testable import ServerConfig

/// Answers each request with a summary that lists one empty file.
private struct OneEmptyFile: Strata_V1_Backup.SimpleServiceProtocol {
    let name: String

    func copyGroup(
        request: Strata_V1_CopyGroupRequest, response: RPCWriter<Strata_V1_GroupPiece>, context: ServerContext
    ) async throws {
        try await response.write(.with { $0.summary.files = [.with { $0.name = name }] })
    }

    func cut(request: Strata_V1_CutRequest, context: ServerContext) async throws -> Strata_V1_CutResponse { .init() }
}

@Suite(.exclusive) struct BackupNamesTests {
    /// A slash and a combining accent form one `Character`, but the kernel still sees the slash.
    private static let names = ["../outside", "../\u{301}outside"]

    @Test(arguments: names) func aCopyRefusesAnEmptyFileOutsideItsFolder(name: String) async throws {
        try await withGRPCServices(FakeBroker(), beside: [OneEmptyFile(name: name)]) { port in
            let folder = try BackupFolder.create("backup", SimulatedFileSystem(seed: 1))
            let client = try StrataClient(endpoints: ["127.0.0.1:\(port)"])
            let error = await #expect(throws: CommandError.self) {
                try await ClusterCopy(client: client, folder: folder).run()
            }
            await client.close()
            #expect(String(describing: error).contains("not a plain file name"))
        }
    }

    @Test(arguments: names) func aManifestWithAFileOutsideItsFolderIsRefused(name: String) throws {
        try expectRefusal(format: "lsm", files: [.init(name: name, byteCount: 0, checksum: 0)])
    }

    @Test(arguments: names) func aManifestWithAPathAsItsFormatIsRefused(name: String) throws {
        try expectRefusal(format: name, files: [])
    }

    private func expectRefusal(format: String, files: [BackupManifest.File]) throws {
        let folder = try BackupFolder.create("backup", SimulatedFileSystem(seed: 1))
        let group = BackupManifest.Group(
            group: "keyvalue", name: "keyvalue", format: format, index: 1, term: 1, nextOffset: 0, lastIndex: 1,
            files: files)
        _ = try folder.finish([group])
        let error = #expect(throws: CommandError.self) { try folder.checked() }
        #expect(String(describing: error).contains("points outside the backup"))
    }
}
