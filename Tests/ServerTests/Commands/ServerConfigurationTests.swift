// How settings are parsed into a `ServerConfiguration`.
import FaultyIO
import SuiteTraits
import Testing

@testable import ServerConfig

@Suite(.shared) struct ServerConfigurationTests {
    private func configuration(_ values: [String: String]) throws -> ServerConfiguration {
        var source = SettingValues(source: "the test")
        for (name, text) in values { source.set(try #require(Setting.all.first { $0.name == name }), text) }
        return try EffectiveSettings([source]).configuration()
    }

    @Test func etcdsVersionAndLimitsAreSettings() throws {
        #expect(try configuration([:]).etcd == EtcdSettings())
        let found = try configuration([
            "etcd.version": "3.6.10", "etcd.txn.operations": "1000", "etcd.request.bytes": "10MiB",
        ]).etcd
        #expect(found.version == "3.6.10" && found.clusterVersion == "3.6.0")
        #expect(found.operationsMax == 1000 && found.writeBytesMax == 10 << 20)
        for wrong in ["3.5", "3.5.", "v3.5.24", "3.5.024", "3.+5.24", "3.5.24.1", "3.5.24-0"] {
            #expect(throws: ServerError.self, "\(wrong)") { try configuration(["etcd.version": wrong]) }
        }
    }

    @Test func aNodeWithoutTLSKnowsItsNames() throws {
        // This member has no HTTP listener, but its gRPC port serves etcd's gateway.
        let member = try configuration([
            "address": "own.example:7001", "peers": "other.example:7001", "advertise": "told.example",
            "insecure.listen": "true", "host.names": "Front.Example, second.example",
        ])
        #expect(member.acceptedHostNames == ["own.example", "told.example", "front.example", "second.example"])
        for wrong in ["a.example:80", "http://a.example", "*.example", "a.example,,b.example"] {
            #expect(throws: ServerError.self, "\(wrong)") { try configuration(["host.names": wrong]) }
        }
    }

    @Test func aPeerMayBeGivenByName() throws {
        let found = try configuration([
            "address": "127.0.0.1:7001", "peers": "node2=127.77.1.2:7002, 127.0.0.1:7003", "peer.port": "7004",
        ])
        #expect(found.peers.map(\.description) == ["127.77.1.2:7002", "127.0.0.1:7003"])
        #expect(found.peerNames.map { "\($0)=\($1)" } == ["node2=127.77.1.2:7002"])
        #expect(found.peerPort == 7004)
        #expect(try configuration([:]).peerPort == 0)
    }

    /// A port that the kernel chooses is known to nobody else.
    @Test func aMemberOfAClusterHasAPort() throws {
        #expect(throws: ServerError.self) { try configuration(["address": ":0", "peers": "node2:7001"]) }
        #expect(try configuration(["address": ":0"]).peers.isEmpty, "a lone node may listen on any")
    }

    @Test(arguments: [
        // The setting, the advertised gRPC address, and the advertised HTTP address.
        ("n1.example:9092", "n1.example:9092", "n1.example:8080"), ("n1.example", "n1.example:7001", "n1.example:8080"),
        ("10.0.0.7", "10.0.0.7:7001", "10.0.0.7:8080"), ("fd00::7", "[fd00::7]:7001", "[fd00::7]:8080"),
        ("grpc=a:1, http=b:2", "a:1", "b:2"), ("n1,http=b:2", "n1:7001", "b:2"), ("", "0.0.0.0:7001", "0.0.0.0:8080"),
    ])
    func othersAreToldAnotherAddress(text: String, grpc: String, http: String) throws {
        let found = try configuration(["address": "0.0.0.0:7001", "http": "0.0.0.0:8080", "advertise": text])
        let bound = try #require(found.http)
        #expect(found.advertised.address(of: .grpc, bound: found.address).description == grpc)
        #expect(found.advertised.address(of: .http, bound: bound).description == http)
    }

    @Test(arguments: [
        "0.0.0.0:1", "::", "n1:0", "a:1,b:2", "a,b", "ftp=a:1", "http=a", "n1:99999", "a b", "grpc=a:1,c:2",
    ])
    func anAddressThatLeadsNowhereIsNotTold(text: String) {
        #expect(throws: ServerError.self) { try configuration(["advertise": text]) }
    }

    /// One list serves all nodes of a cluster.
    @Test func aNodeLeavesItselfOutOfItsPeers() throws {
        let list = "n1:7001,n2:7001,n3:7001"
        for settings in [
            ["address": "n1:7001", "peers": list], ["address": "0.0.0.0:7001", "advertise": "n1", "peers": list],
            ["address": "0.0.0.0:7001", "id": "a", "peers": "a=n1:7001,b=n2:7001,n3:7001"],
        ] {
            #expect(try configuration(settings).peers.map(\.description) == ["n2:7001", "n3:7001"])
        }
    }

    @Test func aMemberOnEveryAddressFindsOneThatPeersReach() throws {
        var found = try configuration(["address": "0.0.0.0:7001", "peers": "127.0.0.9:7002"])
        #expect(try found.settleAddresses(isMember: true)?.description == "127.0.0.1:7001")
        // An entry that leads to this machine, at this port, is this node.
        found = try configuration(["address": "0.0.0.0:7001", "peers": "localhost:7001,192.0.2.1:7001"])
        #expect(try found.settleAddresses(isMember: true)?.description == "localhost:7001")
        #expect(found.peers.map(\.description) == ["192.0.2.1:7001"])
        found = try configuration(["address": "0.0.0.0:7001"])
        #expect(try found.settleAddresses(isMember: false) == nil, "clients stay with the address by which they came")
    }

    @Test func severalFaultsGoTogether() throws {
        let found = try configuration(["fault": "power-loss,disk-stall=20"])
        #expect(found.faults.map(\.description) == ["power-loss", "disk-stall=20"])
    }

    @Test(arguments: ["x", "-1", "70000"])
    func aPeerPortIsAPort(text: String) {
        #expect(throws: ServerError.self) { try configuration(["peer.port": text]) }
    }

    @Test(arguments: ["nonsense", "power-loss=3", "power-loss,nonsense"])
    func otherFaultsAreRefused(text: String) {
        #expect(throws: ServerError.self) { try configuration(["fault": text]) }
    }
}
