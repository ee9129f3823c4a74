// The commands reach a real node through each of its listeners.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive) struct AnyAddressTests {
    @Test func everyListenerLeadsToTheNode() throws {
        let cluster = try TestCluster(size: 1)
        try cluster.start()
        let node = try cluster.waitForLeader()
        func output(_ line: String) throws -> String {
            var result: ProgramResult?
            // The probe takes a late answer for a busy gRPC listener.
            try eventually(line) {
                result = try Program.shell(line, folder: cluster.folder.path)
                return result?.status == 0
            }
            return result?.output ?? ""
        }
        _ = try output("Server topics create t --set retention.ms=1d --endpoint :\(node.grpc)")
        for port in [node.grpc, node.http, node.resp] {
            let topic = try output("STRATA_ENDPOINT=:\(port) Server topics describe t")
            #expect(topic.contains("retention.ms=86400000"))
            let members = try output("Server cluster status --endpoint http://127.0.0.1:\(port)")
            #expect(members.contains(node.name))
        }
    }
}
