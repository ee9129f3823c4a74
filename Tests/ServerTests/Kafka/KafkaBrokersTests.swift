// The ids and addresses under which Kafka's clients know the members.
import Broker
import Cluster
import SuiteTraits
import Testing

@testable import KafkaFrontEnd
@testable import ServerConfig

@Suite(.shared) struct KafkaBrokersTests {
    @Test func aNameKeepsItsNumberUnlessAnotherHasIt() {
        #expect(KafkaBrokers.ids(of: ["n1", "node-2", "strata-0"]) == ["n1": 1, "node-2": 2, "strata-0": 0])
        let names = ["east-1", "west-1", "n2", "ada", "node-1a2b3c4d", "n12345"]
        let ids = KafkaBrokers.ids(of: names)
        #expect(ids == KafkaBrokers.ids(of: names.reversed()) && Set(ids.values).count == names.count)
        #expect(ids.filter { $0.key != "n2" }.allSatisfy { (10_000..<1_000_000).contains($0.value) })
        #expect(ids["ada"] == KafkaBrokers.ids(of: ["ada"])["ada"])
    }

    @Test func aWildcardIsReplacedByTheAddressThatTheClientReached() {
        let members = [MemberAddress(name: "n1", address: "0.0.0.0:9092"), .init(name: "n2", address: "[::1]:7")]
        let brokers = KafkaBrokers(members, reachedAt: ListenAddress(host: "10.0.0.7", port: 9092))
        #expect(brokers.all.map { "\($0.id) \($0.host) \($0.port)" } == ["1 10.0.0.7 9092", "2 ::1 7"])
    }
}
