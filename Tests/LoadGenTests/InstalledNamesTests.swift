// The programs under the names that a package gives them.
import Foundation
import SuiteTraits
import Testing
import UserInput

@testable import LabCluster

@Suite(.shared) struct InstalledNamesTests {
    @Test func eachProgramKnowsTheNameOfTheOther() {
        #expect(ProgramName.pair(of: .loadGen, calledAs: "/usr/bin/strata-loadgen") == .installed)
        #expect(ProgramName.pair(of: .server, calledAs: "strata") == .installed)
        #expect(ProgramName.pair(of: .server, calledAs: ".build/debug/Server") == .built)
        #expect(ProgramName.pair(of: .loadGen, calledAs: "./lab").loadGen == "lab")
        for odd in ["", "/", "a b", "x\u{1b}[31m"] { #expect(ProgramName.pair(of: .server, calledAs: odd) == .built) }
    }

    @Test(arguments: ["strata", "Server"], ["strata-loadgen", "LoadGen"])
    func theServerIsFoundUnderEitherName(server: String, loadGen: String) throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        // A folder with the other name is no program.
        let other = server == "strata" ? "Server" : "strata"
        try FileManager.default.createDirectory(atPath: "\(folder)/\(other)", withIntermediateDirectories: true)
        let path = "\(folder)/\(server)"
        try #require(
            FileManager.default.createFile(atPath: path, contents: nil, attributes: [.posixPermissions: 0o755]))
        #expect(EmbeddedCluster.serverPath(beside: "\(folder)/\(loadGen)") == path)
    }
}
