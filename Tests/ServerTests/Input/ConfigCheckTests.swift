// `Server config check` fails for a file with which a node would not start.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import ServerCommands
@testable import ServerConfig

@Suite(.shared) struct ConfigCheckTests {
    /// Returns the refusal; nil if there is none. An `@` stands for a folder that holds one file, `file`.
    private func refusal(_ fields: String) throws -> String? {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        _ = try SavedText.plain.write("x", as: "file", in: folder)
        let text = "strata: {\(fields)}".replacingOccurrences(of: "@", with: folder.path)
        let values = try SettingValues(source: "the file", Array(text.utf8))
        let node = try EffectiveSettings([values]).configuration()
        do {
            try ConfigCommand.Check.check(node)
            return nil
        } catch {
            return "\(error)"
        }
    }

    @Test func foldersThatTheNodeMakesNeedNotExist() throws {
        #expect(try refusal("port: 0, http: 0, resp: 0, data: @/a/b, audit.file: @/a/b/log, trace.file: @/t") == nil)
    }

    @Test(arguments: [
        ("tls: {certificate: a.pem, key: a.key, authority: ca.pem}", "a.pem, a.key, ca.pem"),
        ("tls: {certificate: @/file, key: @/file, authority: @/file}", "/file"),
        ("port: 0, http: 0, resp: 0, data: @/file/data", "not a folder"),
        ("port: 0, http: 0, resp: 0, data: @/d, audit.file: @/none/log", "--audit-file"),
        ("port: 0, http: 0, resp: 0, data: @/d, trace.file: @", "--trace-file"),
        ("port: 21049, http: 21049, resp: 0, data: @/d", "the gRPC listener has that port"),
    ])
    func whatStopsANodeIsNamed(fields: String, cause: String) throws {
        let found = try refusal(fields)
        #expect(found?.contains(cause) == true, "\(found ?? "no refusal")")
    }
}
