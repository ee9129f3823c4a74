// `Server recover`: the last resort when a majority of the members is permanently lost. It makes a one-node cluster
// from the data of one survivor. Without `--accept-data-loss` it changes nothing and explains what would be lost.
package import ArgumentParser
import Cluster
import PosixIO
import ServerConfig
import StrataNode
import UserInput

package struct RecoverCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "recover", abstract: "UNSAFE: goes on with one survivor after a majority was lost for good.",
        discussion: """
            Writes that were acknowledged can be missing afterwards: all that this node had not received, and all \
            records of partitions of which it has no replica. Choose the survivor that has most \
            (\(ProgramName.server) cluster \
            status, BEHIND), stop all nodes, and never start another of the old members again with its folder. A \
            backup that is new enough is better: see \(ProgramName.server) restore.
            """)

    @Option(help: "The survivor's data folder; the node must not be running.")
    package var data: String

    @Flag(name: .customLong("accept-data-loss"), help: "Do it.")
    var acceptDataLoss = false

    package init() {}

    package func run() throws {
        let fileSystem = PosixFileSystem()
        guard try fileSystem.exists("\(data)/node/node.json") else {
            throw CommandError.failed("\(data) is not a node's data folder")
        }
        let folder = try DataFolder(path: data, name: nil, fileSystem: fileSystem)
        defer { folder.release() }
        guard let cluster = folder.identity.cluster, cluster.membership.voters.count > 1 else {
            throw CommandError.failed(
                "\(folder.identity.name) is alone in its cluster: there is no majority to replace")
        }
        let name = folder.identity.name
        let others = cluster.members.map(\.name).filter { $0 != name }.joined(separator: ", ")
        guard acceptDataLoss else {
            throw CommandError.failed(
                "nothing was changed: this makes \(name) a cluster of its own and gives up \(others) with all that "
                    + "only they have, acknowledged writes among it; if they are lost for good, add --accept-data-loss")
        }
        let known = cluster.members.first { $0.name == name }
        // In the new cluster the node is a founder, so its Raft ID is derived from its name alone.
        let member = Member(
            name: name, incarnation: folder.identity.incarnation, address: known?.address ?? "127.0.0.1:9092")
        let id = String(UInt64.random(in: 1 ... .max), radix: 16) + String(UInt64.random(in: 1 ... .max), radix: 16)
        do {
            let (membership, lost) = try ClusterRestore.takeOver(
                data, member: member, founders: cluster.founders, clusterID: id, fileSystem: fileSystem)
            try folder.adopt(FormedCluster(id: id, founders: [member], membership: membership))
            for partition in lost { StandardOutput.write("LOST: \(partition) had no replica here and begins empty") }
            StandardOutput.write(
                "\(name) is a cluster of its own now; start it, then add new nodes with empty folders, and never start "
                    + "\(others) again with theirs")
        } catch {
            throw CommandError.failed("\(name) could not be made a cluster of its own: \(error); run it again")
        }
    }
}
