// `Server recover`: the last resort when a majority of the members is permanently lost. It makes a one-node cluster
// from the data of one survivor. Without `--accept-data-loss` it changes no file, and lists what would be lost.
package import ArgumentParser
import Base
import Cluster
import FileIO
import Glibc
import PosixIO
import ServerConfig
import StrataNode
import UserInput

package struct RecoverCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "UNSAFE: makes a cluster of one surviving node after a majority is permanently lost.",
        discussion: """
            Acknowledged writes can be lost: all writes that this node has not received, and all records of partitions \
            of which it has no replica. Stop all nodes, and run this command on each survivor without \
            --accept-data-loss. It then changes nothing, and lists what the survivor has and what would be lost. \
            Recover the survivor with the most data, and never start another old member with its old data folder. If \
            you have a recent backup, restore it instead: see \(ProgramName.server) restore.

            Damaged replicas keep all that is readable, and the damaged files are kept next to them. A replica that \
            was being rebuilt continues from the files that it had set aside, if they have more than its new ones.
            """)

    @Option(help: "The survivor's data folder; the node must not be running.")
    package var data: String

    @Flag(
        name: .customLong("accept-data-loss"),
        help: "Recover the node. Without this flag, only list what would be lost.")
    var acceptDataLoss = false

    package init() {}

    package func run() throws {
        let fileSystem = PosixFileSystem()
        guard try fileSystem.exists("\(data)/node/node.json") else {
            throw CommandError.failed("\(data) is not a node's data folder")
        }
        let readLock = acceptDataLoss ? nil : try lockForReading()
        defer { if let readLock { close(readLock) } }
        let folder = try DataFolder(
            path: data, name: nil, fileSystem: acceptDataLoss ? fileSystem : OverlayFileSystem(over: fileSystem))
        defer { folder.release() }
        guard let cluster = folder.identity.cluster, cluster.membership.voters.count > 1 else {
            throw CommandError.failed(
                "\(folder.identity.name) is alone in its cluster: there is no majority to replace")
        }
        let name = folder.identity.name
        let others = cluster.members.map(\.name).filter { $0 != name }.joined(separator: ", ")
        let known = cluster.members.first { $0.name == name }
        // In the new cluster the node is a founder, so its Raft ID is derived from its name alone.
        let member = Member(
            name: name, incarnation: folder.identity.incarnation, address: known?.address ?? "127.0.0.1:9092")
        guard acceptDataLoss else {
            do {
                show(try RecoveryPreview(of: data, member: member, founders: cluster.founders, fileSystem: fileSystem))
            } catch {
                throw CommandError.failed("nothing was changed, and \(name) can't be recovered as it is: \(error)")
            }
            throw CommandError.failed(
                "nothing was changed: recovery makes \(name) a cluster of its own and loses all data that is only on "
                    + "\(others), including acknowledged writes; if those nodes are permanently lost, "
                    + "add --accept-data-loss")
        }
        let id = String(UInt64.random(in: 1 ... .max), radix: 16) + String(UInt64.random(in: 1 ... .max), radix: 16)
        do {
            let (membership, lost) = try ClusterRestore.takeOver(
                data, member: member, founders: cluster.founders, clusterID: id,
                unixMilliseconds: WallClock.unixMilliseconds(), fileSystem: fileSystem,
                report: { StandardOutput.write($0) })
            try folder.adopt(FormedCluster(id: id, founders: [member], membership: membership))
            for partition in lost { StandardOutput.write("LOST: \(partition) had no replica here and begins empty") }
            StandardOutput.write(
                "\(name) is a cluster of its own now; start it, then add new nodes with empty folders, and never start "
                    + "\(others) again with the old data")
        } catch {
            throw CommandError.failed("\(name) could not be made a cluster of its own: \(error); run it again")
        }
    }

    /// Keeps nodes out of the folder. The usual lock would write this process's id into its file.
    /// - Returns: the descriptor that holds the lock; nil if the folder has no lock file, so no node runs there.
    private func lockForReading() throws(CommandError) -> Int32? {
        let path = "\(data)/node/LOCK"
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return nil }
        if descriptor >= 0, flock(descriptor, LOCK_SH | LOCK_NB) == 0 { return descriptor }
        let code = errno
        if descriptor >= 0 { close(descriptor) }
        if code == EWOULDBLOCK { throw .failed("another process uses \(data); stop the node first") }
        throw .failed("\(path) can't be locked: \(String(cString: strerror(code)).lowercased())")
    }

    private func show(_ preview: RecoveryPreview) {
        var table = TextTable(["REPLICA", "TERM", "LAST ENTRY", "NEXT OFFSET"], rightAligned: [1, 2, 3])
        for replica in preview.replicas {
            let offset = replica.nextOffset.map { "\($0)" } ?? "-"
            table.add([replica.title, "\(replica.lastTerm)", "\(replica.lastIndex)", offset])
        }
        StandardOutput.write(table)
        var lines = preview.damage.map { "DAMAGED: \($0)" } + preview.findings
        lines += preview.consumerGroups.map { "KEPT: the offsets of the consumer group \($0)" }
        lines.append(
            "LOST: every write after the last entries above, such as newer keys, records, offsets, topics and users")
        lines += preview.lost.map { "LOST: \($0) has no replica here and would begin empty" }
        if !preview.lostCoordinators.isEmpty {
            lines += preview.lostCoordinators.map { "LOST: \($0) has no replica here and would begin empty" }
            lines.append(
                "LOST: the offsets of every consumer group that is not listed as KEPT; their names were only on the "
                    + "\(preview.lostCoordinators.count) of \(preview.coordinatorCount) coordinators that are lost")
        }
        if preview.coordinatorCount > 0 {
            lines.append(
                "LOST: all transactional ids; a transaction with a lost coordinator, partition or write may be kept "
                    + "only in part")
        }
        for line in lines { StandardOutput.write(line) }
    }
}
