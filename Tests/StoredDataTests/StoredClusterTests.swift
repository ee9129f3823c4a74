// The data folders and backups that each release wrote open whole with today's Server.
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive(minutes: 20)) struct StoredClusterTests {
    private static let engines = ["lsm", "hashlog"]

    /// One node was killed and two were stopped. Some keys are in the stores' files, and some only in the log.
    @Test(arguments: try KeptRelease.all(), engines)
    func threeNodesOpenWhole(release: KeptRelease, engine: String) async throws {
        let cluster = try TestCluster()
        try release.unpack("nodes-\(engine)", into: cluster.folder.path)
        try expectThatTheJournalIsNeeded(by: cluster.nodes[0])
        try await OpenedCluster.open(cluster, engine: engine, compareAndGoOn)
    }

    @Test(arguments: try KeptRelease.all().filter { !$0.isFirst }, engines)
    func aBackupRestoresWhole(release: KeptRelease, engine: String) async throws {
        let cluster = try TestCluster(size: 1)
        let (node, folder) = (cluster.nodes[0], cluster.folder.path)
        try release.unpack("backup-\(engine)", into: folder)
        let restored = try Program.run(
            Program.server,
            ["restore", "backup", "--data", node.name, "--id", node.name, "--address", ":\(node.grpc)"],
            folder: folder)
        try #require(restored.status == 0, "\(restored.errors)")
        try await OpenedCluster.open(cluster, engine: engine, compareAndGoOn)
    }

    /// From feature level 7 on, the killed node has also lost power. Some of its records have no other replica.
    private func expectThatTheJournalIsNeeded(by node: TestNode) throws {
        let contents = try Contents(folder: node.folder)
        guard contents.featureLevel ?? 0 >= 7 else { return }
        let end = try Program.run(Program.server, ["storage", "verify", node.name], folder: node.folder)
        let lines = try #require(contents.unsettled).map { "\(node.name)/\($0) lacks bytes that the journal holds\n" }
        #expect(end.status == 3 && end.output == lines.joined(), "\(end)")
    }

    /// The retries come first, so that the comparison would find anything that they wrote.
    private func compareAndGoOn(_ opened: OpenedCluster) async throws {
        try await opened.retrySessionWrites()
        try await opened.retryIdempotentBatches()
        try await opened.compareOpenTransactions()
        try await opened.commitOpenTransactions()
        try await opened.takeTransactionalIDs()
        if let keyspace = opened.contents.keyspace {
            try await opened.awaitExpiry(keyspace)
            try await opened.compareRecords(keyspace)
            if keyspace.hasHistory { try await opened.compareHistory(keyspace) }
        }
        try await opened.compareKeys()
        try await opened.beginRevisions()
        try await opened.retrySessionWrites()
        try await opened.compareKeys()
        try opened.compareDatabases()
        try await opened.awaitMarkers()
        try await opened.compareTopics()
        try await opened.allowCleaning()
        try await opened.compareGroups()
        if !opened.contents.users.isEmpty {
            try opened.compareUsers()
            try await opened.signIn()
            try opened.signInByScram()
        }
        if let keyspace = opened.contents.keyspace { try await opened.revokeLeases(keyspace) }
        try await opened.writeKeys()
        try await opened.awaitCleaning()
        try await opened.writeRecords()
        try await opened.commitOffsets()
    }
}
