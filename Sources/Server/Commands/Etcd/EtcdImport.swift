// Copies etcd into a new data folder, and then compares the folder with etcd's newest state. So one comparison finds
// both a wrong copy and a program that still writes. The folder can be started only after that. Blocks on disk I/O.
import KeyValue
import ServerConfig
import Storage
import StrataNode

struct EtcdImport {
    struct Result {
        /// The revision of etcd that was copied.
        var copiedRevision: UInt64
        /// Above `copiedRevision` if writes were allowed, and happened.
        var newestRevision: UInt64
        /// The revision with which the cluster starts.
        var firstRevision: UInt64
        var comparison: CopyComparison
    }

    let source: any EtcdSource
    /// Compares with the copied revision instead of the newest.
    let allowsWrites: Bool
    let progress: MoveProgress

    /// Publishes the folder, or discards it after a failure.
    func fill(_ folder: NewDataFolder) async throws -> Result {
        let result: Result
        do {
            let revision = try await source.revision()
            let (position, leases) = try await copy(at: revision, to: folder)
            try folder.restore(
                ImportedCluster.groups(keysAt: position), controller: ImportedCluster.controller(of: folder.member))
            result = try await compare(folder, copiedAt: revision, with: leases)
        } catch {
            folder.discard()
            if let refusal = error as? KeyspaceImport.Refusal { throw CommandError(refusal) }
            throw error
        }
        try folder.publish()
        return result
    }

    /// Returns the store's last entry, and the leases in it.
    private func copy(
        at revision: UInt64, to folder: NewDataFolder
    ) async throws -> (position: LogPosition, leases: [LeaseDescription]) {
        let store = try folder.openKeys()
        defer { store.close() }
        var keys = try KeyspaceImport(into: store, revision: revision, marker: .random(in: 1 ... .max))
        let pages = EtcdPages(of: source, at: revision)
        var copied = 0
        while let record = try await pages.next() {
            try keys.add(record)
            copied += 1
            progress.note("copied", copied, of: pages.count, "keys")
        }
        // Leases have no revision. They are read last, so that a long copy does not add to their time.
        let leases = try await source.leases(progress)
        try keys.finish(leases: leases)
        return (store.applied, leases)
    }

    private func compare(
        _ folder: NewDataFolder, copiedAt revision: UInt64, with leases: [LeaseDescription]
    ) async throws -> Result {
        let store = try folder.openKeys()
        defer { store.close() }
        let stored = try ImportedKeyspace(store)
        let newest = try await source.revision()
        let pages = EtcdPages(of: source, at: allowsWrites ? revision : newest)
        var rest: ArraySlice<KeyRecord> = []
        var start: [UInt8] = []
        func nextStored() throws -> KeyRecord? {
            if rest.isEmpty {
                rest = try stored.records(from: start)[...]
                if let last = rest.last { start = last.key + [0] }
            }
            return rest.popFirst()
        }
        var comparison = CopyComparison()
        try await comparison.addRecords(original: pages.next, copy: nextStored) {
            progress.note("compared", $0, of: pages.count, "keys")
        }
        let original = allowsWrites ? leases : try await source.leases(progress)
        comparison.addLeases(original: original, copy: try stored.leases())
        if let differences = comparison.differences {
            throw CommandError.failed(
                "the copy of revision \(revision) differs from etcd, which is at revision \(newest), so it was "
                    + "removed: \(differences); stop the programs that write to etcd and run the command again, or "
                    + "give --allow-writes for a rehearsal")
        }
        return Result(
            copiedRevision: revision, newestRevision: allowsWrites ? newest : revision, firstRevision: stored.revision,
            comparison: comparison)
    }
}

extension CommandError {
    fileprivate init(_ refusal: KeyspaceImport.Refusal) {
        switch refusal {
        case .record(let key, let reason):
            self = .failed("the key \(CopyComparison.name(of: key)) of etcd can't be moved: \(reason)")
        case .tooManyLeases(let count, let limit):
            self = .failed("etcd has \(count) leases, and a cluster has at most \(limit); revoke some, or let them end")
        case .impossibleRevision:
            self = .failed("the revision of etcd is above 2^54, which is too high to import")
        }
    }
}
