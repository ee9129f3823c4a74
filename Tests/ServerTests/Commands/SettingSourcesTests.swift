// An invalid setting is refused with its name, the value found and the value expected. All natural spellings are
// accepted. An invalid setting must never be ignored: a node that ignores `peers` forms its own cluster.
import Base
import Cluster
import Foundation
import Logging
import SuiteTraits
import Testing

@testable import DocumentInput
@testable import ServerCommands
@testable import ServerConfig

@Suite(.shared) struct SettingSourcesTests {
    private func file(_ text: String) throws -> ServerConfiguration {
        try EffectiveSettings([SettingValues(source: "the file", Array(text.utf8))]).configuration()
    }

    private func environment(_ values: [String: String]) throws -> ServerConfiguration {
        try EffectiveSettings([SettingValues(environment: values)]).configuration()
    }

    @Test func aRefusalNamesEachSettingAsItWasGiven() throws {
        func refusal(_ variables: [String: String], _ flags: [Setting: String] = [:]) throws -> String {
            var line = SettingValues(source: "the command line")
            for (setting, text) in flags { line.set(setting, text) }
            let settings = try EffectiveSettings([line, SettingValues(environment: variables)])
            return #expect(throws: ServerError.self) { try settings.configuration() }?.description ?? ""
        }
        #expect(try refusal(["STRATA_JOIN": "true"]).hasPrefix("STRATA_JOIN=true needs STRATA_PEERS: some"))
        #expect(try refusal(["STRATA_ID": "a"], [.join: "true"]).hasPrefix("--join needs --peers: some"))
        #expect(try refusal(["STRATA_TLS_KEY": "a"]).contains("STRATA_TLS_CERTIFICATE"))
        let mixed = try refusal(["STRATA_HISTORY": "on"], [.engine: "hashlog"])
        #expect(mixed.hasPrefix("STRATA_HISTORY on needs --engine lsm"))
    }

    @Test(arguments: [
        #"{"strata":{"id":"a","address":":1","peers":[":2",":3"],"peer":{"port":4},"join":true,"stall":{"limit":50}}}"#,
        #"{"strata":{"id":"a","address":":1","peers":":2, :3","peer":{"port":"4"},"join":"true","#
            + #""stall":{"limit":"50"}}}"#,
        #"{"strata":{"id":"a","port":1,"peers":["127.0.0.1:2","127.0.0.1:3"],"peer":{"port":4},"join":true,"#
            + #""stall":{"limit":50}}}"#,
    ])
    func naturalTypesAreTaken(json: String) throws {
        let found = try file(json)
        #expect(found.peers.map(\.description) == ["127.0.0.1:2", "127.0.0.1:3"])
        #expect(
            found.peerPort == 4 && found.isJoining && found.storageStallLimit.value == 50_000_000
                && found.address.port == 1)
    }

    @Test func fewWordsAreEnough() throws {
        #expect(try file(#"{"strata":{}}"#).peers == [])
        #expect(try file(#"{"strata":{"peers":[]}}"#).peers == [])
        #expect(try file(#" { "strata" : { "fault" : ["power-loss", "disk-stall=20"] } } "#).faults.count == 2)
        #expect(try !file(#"{"strata":{"join":false}}"#).isJoining)
    }

    @Test(arguments: [
        // Invalid JSON, reported with its position.
        ("{", "as YAML or JSON", "line 2, column 1"), ("{\"strata\":\n{\"id\":]}", "or JSON", "line 2, column 7"),
        ("{\"strata\":{}} x", "as YAML or JSON", "line 1, column 15"),
        (#"{"strata":{"id":"a","id":"b"}}"#, "\"id\" appears twice", "line 1"),
        (#"{"strata":{},"strata":{}}"#, "appears twice", "strata"),
        // The wrong shape.
        ("[]", "a list", "an object is expected"), ("null", "null", "an object is expected"),
        ("{}", "no \"strata\"", "write"),
        (#"{"strata":null}"#, "'strata' is null", "an object"), (#"{"strata":[]}"#, "'strata' is a list", "an object"),
        (#"{"address":":1"}"#, "'address'", "belongs within \"strata\""),
        (#"{"strata":{},"id":"a"}"#, "'id'", "within"),
        (#"{"Strata":{}}"#, "'Strata'", "did you mean 'strata'"), (#"{"stratum":{}}"#, "'stratum'", "'strata'"),
        // Unknown names.
        (#"{"strata":{"peer":":2"}}"#, "'strata.peer' is the text \":2\"", "'strata.peer.port'"),
        (#"{"strata":{"pears":":2"}}"#, "'strata.pears'", "did you mean 'strata.peers'"),
        (#"{"strata":{"adress":":2"}}"#, "'strata.adress'", "did you mean 'strata.address'"),
        (#"{"strata":{"Join":true}}"#, "'strata.Join'", "did you mean 'strata.join'"),
        (#"{"strata":{"limit-user-bytes":1}}"#, "'strata.limit-user-bytes'", #""limit": {"user": {"bytes": …}}"#),
        (#"{"strata":{"peer-port":1}}"#, "'strata.peer-port'", "nested"),
        (#"{"strata":{"log":{"levle":"info"}}}"#, "'strata.log.levle'", "did you mean 'strata.log.level'"),
        (#"{"strata":{"xyzzyxyzzy":1}}"#, "'strata.xyzzyxyzzy'", "known are strata.id"),
        (#"{"strata":{"strata":{"id":"a"}}}"#, "'strata.strata'", "known"),
        // Values of other types.
        (#"{"strata":{"peers":[":2,:3"]}}"#, "'strata.peers' is a list", "each host:port"),
        (#"{"strata":{"peers":[":2",null]}}"#, "'strata.peers' is a list", "each host:port"),
        (#"{"strata":{"peers":{"a":":2"}}}"#, "'strata.peers' is an object", "host:port"),
        (#"{"strata":{"peers":["nowhere"]}}"#, "'strata.peers' is a list", "host:port"),
        (#"{"strata":{"peers":":2,,:3"}}"#, "'strata.peers' is the text", "host:port"),
        (#"{"strata":{"join":"maybe"}}"#, "'strata.join' is the text \"maybe\"", "true or false"),
        (#"{"strata":{"join":2}}"#, "'strata.join' is the number 2", "true or false"),
        (#"{"strata":{"join":null}}"#, "'strata.join' is null", "leave the key out for the default"),
        (#"{"strata":{"id":"a/b"}}"#, "'strata.id' is the text \"a/b\"", "letters"),
        (#"{"strata":{"id":{"name":"a"}}}"#, "'strata.id' is an object", "letters"),
        (#"{"strata":{"address":":70000"}}"#, "'strata.address' is the text \":70000\"", "host:port"),
        (#"{"strata":{"port":70000}}"#, "'strata.port' is the number 70000", "0 to 65535"),
        (#"{"strata":{"port":-1}}"#, "'strata.port' is the number -1", "0 to 65535"),
        (#"{"strata":{"port":1.5}}"#, "'strata.port' is the number 1.5", "whole"),
        (#"{"strata":{"port":1e3}}"#, "'strata.port' is the number 1e3", "whole"),
        (#"{"strata":{"port":1,"address":":2"}}"#, "strata.address or strata.port", "not both"),
        (#"{"strata":{"peer":{"port":"many"}}}"#, "'strata.peer.port' is the text \"many\"", "65535"),
        (#"{"strata":{"log":{"retained":0}}}"#, "'strata.log.retained' is the number 0", "from 1"),
        (#"{"strata":{"log":{"retained":99999999999999999999}}}"#, "'strata.log.retained'", "bytes"),
        (#"{"strata":{"snapshot":{"rate":-5}}}"#, "'strata.snapshot.rate'", "bytes a second"),
        (#"{"strata":{"stall":{"limit":49}}}"#, "'strata.stall.limit'", "50 to 60000"),
        (#"{"strata":{"engine":"tree"}}"#, "'strata.engine' is the text \"tree\"", "lsm, hashlog"),
        (#"{"strata":{"data":""}}"#, "'strata.data'", "not empty"),
        (#"{"strata":{"fault":"pull-plug"}}"#, "'strata.fault'", "power-loss"),
        (#"{"strata":{"log":{"level":"loud"}}}"#, "'strata.log.level' is the text \"loud\"", "info"),
    ])
    func aWrongFileIsRefusedByKey(json: String, found: String, expected: String) {
        let error = #expect(throws: ServerError.self) { try file(json) }
        let words = error?.description ?? ""
        #expect(words.hasPrefix("the file"), "\(words)")
        #expect(words.contains(found) && words.contains(expected), "\(words)")
    }

    @Test func theEnvironmentIsTaken() throws {
        let found = try environment([
            "STRATA_ADDRESS": ":1", "STRATA_PEERS": "b=:2,:3", "STRATA_JOIN": "true", "STRATA_PEER_PORT": "4",
            "STRATA_LOG_LEVEL": "debug", "PATH": "/bin", "STRATA_CONFIG": "x.json",
        ])
        #expect(found.peers.count == 2 && found.isJoining && found.peerPort == 4 && found.logLevel == .debug)
    }

    @Test func theVariablesOfTheBuildAreNoSettings() throws {
        let path = URL(filePath: #filePath).appending(path: "../../../../Package.swift").standardized
        let manifest = try String(contentsOf: path, encoding: .utf8)
        let variables = manifest.matches(of: /environment\["(STRATA_\w+)"\]/).map { String($0.1) }
        #expect(variables.contains("STRATA_COMMIT"))
        for variable in variables { #expect(try SettingValues(environment: [variable: "1"]).texts.isEmpty) }
    }

    @Test func theServiceVariablesOfKubernetesAreNoSettings() throws {
        let found = try environment([
            "STRATA_SERVICE_HOST": "10.0.0.1", "STRATA_SERVICE_PORT": "9092", "STRATA_SERVICE_PORT_GRPC": "9092",
            "STRATA_PORT": "tcp://10.0.0.1:9092", "STRATA_PORT_9092_TCP": "tcp://10.0.0.1:9092",
            "STRATA_PORT_9092_TCP_ADDR": "10.0.0.1", "STRATA_PORT_9092_TCP_PROTO": "tcp",
            "STRATA_HEADLESS_SERVICE_HOST": "None", "STRATA_HEADLESS_PORT": "tcp://None:9092",
        ])
        #expect(found.address.port == 9092 && found.peers.isEmpty)
    }

    @Test(arguments: [
        ("STRATA_PEER", ":2", "did you mean 'STRATA_PEERS'"), ("STRATA_ADRESS", ":2", "did you mean 'STRATA_ADDRESS'"),
        ("STRATA_PEERPORT", "2", "did you mean 'STRATA_PEER_PORT'"), ("STRATA_XYZZYXYZZY", "2", "known are"),
        ("STRATA_JOIN", "maybe", "true or false"), ("STRATA_JOIN", "", "true or false"),
        ("STRATA_PEER_PORT", "70000", "0 to 65535"), ("STRATA_PORT", "-1", "0 to 65535"),
        ("STRATA_ADDRESS", "nowhere", "host:port"), ("STRATA_LOG_LEVEL", "loud", "one of"),
        ("STRATA_ID", "a b", "letters"),
    ])
    func aWrongVariableIsRefusedByName(variable: String, text: String, words: String) {
        let error = #expect(throws: ServerError.self) { try environment([variable: text]) }
        #expect(error?.description.contains("environment variable \(variable) ") == true)
        #expect(error?.description.contains(words) == true, "\(error?.description ?? "")")
    }

    /// YAML has its own rules for numbers and booleans, but a setting gets the text as written.
    @Test func yamlIsTaken() throws {
        let found = try file(
            """
            # a comment
            strata:
              id: node1
              address: ":1"
              peers:
                - ":2"
                - b=host:3
              join: true
              leases: on
              peer: {port: 4}
              log:
                level: debug
                format: json
            """)
        #expect(found.id == "node1" && found.address.port == 1 && found.isJoining && found.peerPort == 4)
        #expect(found.peers.map(\.description) == ["127.0.0.1:2", "host:3"] && found.runtimeOptions.leases == .on)
        #expect(found.logLevel == .debug && found.logFormat == .json)
    }

    @Test(arguments: [
        ("strata:\n  id: a\n  adress: ':1'", "line 3: 'strata.adress'", "did you mean 'strata.address'"),
        ("strata:\n  peer:\n    port: many", "line 3: 'strata.peer.port' is the text", "0 to 65535"),
        ("strata:\n  id: [7]", "line 2: 'strata.id' is a list", "letters"),
        ("strata:\n  join: maybe", "line 2: 'strata.join' is the text \"maybe\"", "true or false"),
        ("strata:\n  port: 0x10", "line 2: 'strata.port' is the text \"0x10\"", "whole"),
        ("strata:\n  id:", "line 2: 'strata.id' is null", "leave the key out"),
        ("strata:\n  id: a\n  id: b", "read as YAML", "appears twice"), ("strata: [", "read as YAML", "line"),
        (
            "a: &a [x,x,x,x,x,x,x,x,x,x]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a,*a]\n"
                + "c: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b,*b]\n"
                + "d: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c,*c]\ne: [*d,*d,*d,*d,*d,*d,*d,*d,*d,*d]",
            "read as YAML",
            "more than"
        ),
        ("", "the file holds null", "an object is expected"),
    ])
    func aWrongYAMLFileIsRefusedByLine(text: String, found: String, expected: String) {
        let error = #expect(throws: ServerError.self) { try file(text) }
        let words = error?.description ?? ""
        #expect(words.contains(found) && words.contains(expected), "\(words)")
    }

    @Test func jsonNamesTheLineToo() {
        let error = #expect(throws: ServerError.self) { try file("{\"strata\": {\n\"id\": \"a\",\n\"pears\": []}}") }
        #expect(error?.description.hasPrefix("the file, line 3: 'strata.pears'") == true, "\(error?.description ?? "")")
    }

    @Test func theFirstSourceDecides() throws {
        var flags = SettingValues(source: "the command line")
        flags.set(.id, "a")
        let environment = try SettingValues(environment: ["STRATA_ID": "b", "STRATA_LOG_LEVEL": "debug"])
        let settings = EffectiveSettings([flags, environment])
        #expect(settings.given(.id).map { "\($0)" } == #"(text: "a", source: "the command line")"#)
        let rows = ConfigCommand.Show.table(of: settings).lines
        #expect(rows.contains { $0.hasPrefix("id ") && $0.contains(" a ") && $0.hasSuffix("the command line") })
        #expect(rows.contains { $0.hasPrefix("log.level ") && $0.hasSuffix("the environment") })
        #expect(rows.contains { $0.hasPrefix("engine ") && $0.contains(" lsm ") && $0.hasSuffix("default") })
    }

    @Test func secretsAreKnownByTheirNames() {
        #expect(Setting("tls", "password", kind: .text, standard: "none", help: "").isSecret)
        #expect(Setting.all.allSatisfy { !$0.isSecret }, "there is none yet")
    }

    @Test func theDocumentIsMadeFromTheTable() throws {
        let path = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appending(path: "../../../Docs/Run/Configuration.md").standardizedFileURL
        let document = try String(contentsOf: path, encoding: .utf8)
        #expect(
            document == ConfigurationReference.page + "\n",
            "Docs/Run/Configuration.md is stale; run: Server config reference > Docs/Run/Configuration.md")
    }

    @Test(arguments: [
        ("kitten", "sitting", 3), ("", "abc", 3), ("abc", "", 3), ("peers", "peers", 0), ("ab", "ba", 1), ("a", "b", 1),
    ])
    func distances(a: String, b: String, count: Int) {
        #expect(NearestName.distance(Array(a.utf8), Array(b.utf8)) == count)
    }
}
