// Settings as people type and save them mean the same by flag, by variable and in a file.
import ArgumentParser
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import ServerConfig

@Suite(.shared) struct TypedSettingsTests {
    private func yaml(_ text: String) throws -> SettingValues {
        try SettingValues(source: "the file", Array(text.utf8))
    }

    @Test(arguments: [
        ("election.timeout", "1s", "1000"), ("election.timeout", "300", "300"), ("log.retained", "1GiB", "1073741824"),
        ("log.retained", "1gb", "1000000000"), ("snapshot.rate", "64 MiB/s", "67108864"),
        ("limit.requests", "10k", "10000"), ("log.level", "INFO", "info"), ("log.level", "warn", "warning"),
        ("engine", "LSM", "lsm"), ("io", "io_uring", "uring"), ("leases", "true", "on"), ("id", "1", "1"),
        ("compression", "off", "none"), ("http", "8080", "8080"), ("fault", "Power_Loss", "power-loss"),
    ])
    func everySourceGivesThePlainForm(name: String, typed: String, plain: String) throws {
        let setting = try #require(Setting.all.first { $0.name == name })
        let sources = try NodeOptions.parse([setting.flag, typed]).sources(environment: [setting.variable: typed])
        #expect(sources.flags.texts == [setting: plain])
        #expect(sources.environment.texts == [setting: plain])
        #expect(try yaml("strata:\n  \(name): \(typed)\n").texts == [setting: plain])
        #expect(try yaml("strata.\(name): \(typed)\n").texts == [setting: plain])
    }

    @Test(arguments: SavedText.readable) func everyEncodingIsRead(saved: SavedText) throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        for text in ["strata:\r\n  id: node1\r\n", "{\r\n\t\"strata\":{\r\n\t\t\"id\":\t\"node1\"\r\n\t}\r\n}\r\n"] {
            #expect(try SettingValues(file: saved.write(text, as: "settings", in: folder)).texts == [.id: "node1"])
        }
    }

    @Test func truthValuesAndAddresses() throws {
        #expect(try yaml("strata:\n  join: False").texts == [.join: "false"])
        #expect(try SettingValues(environment: ["STRATA_JOIN": "1"]).texts == [.join: "true"])
        let values = try yaml("strata:\n  address: 1\n  http: http://localhost:8/\n  peers: [2, 'c = grpc://h:3']")
        let found = try EffectiveSettings([values]).configuration()
        #expect(found.http == ListenAddress(host: "localhost", port: 8))
        #expect(found.peers.map(\.description) == ["127.0.0.1:2", "h:3"] && Array(found.peerNames.keys) == ["c"])
    }

    @Test func theDataMayBeBelowTheHomeFolder() throws {
        guard let home = ProcessInfo.processInfo.environment["HOME"] else { return }
        #expect(try yaml("strata:\n  data: ~/strata-data").texts == [.data: home + "/strata-data"])
    }

    @Test func theVariablesOfClientsAreLeftAlone() throws {
        let environment = Dictionary(uniqueKeysWithValues: Setting.clientVariables.map { ($0, "x") })
        #expect(try SettingValues(environment: environment).texts.isEmpty)
    }

    @Test(arguments: [
        ("strata:\n\tid: node1\n", "line 2, column 1: YAML does not allow a tab"),
        ("strata:\n  log.level: info\n  log: {level: debug}", "line 3: 'strata.log.level' appears twice"),
        ("log.level: debug", "belongs within"), ("strata:\n  log.retained: 1,5GB", "comma"),
        ("strata:\n  election.timeout: 2h", "50 to 60000"), ("strata:\n  data: ~", "reads a ~ alone as null"),
        ("strata:\n  http: https://localhost:8443", "asks for TLS"),
        ("strata:\n  \(String(repeating: "x", count: 1000)): 1", "xxx…' is not a known key"),
    ])
    func aRefusalNamesItsCause(text: String, cause: String) {
        let error = #expect(throws: ServerError.self) { try EffectiveSettings([yaml(text)]).configuration() }
        #expect(error?.description.contains(cause) == true, "\(error?.description ?? "")")
    }
}
