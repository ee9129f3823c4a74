// Compares a stopped node's state files and registry with its logs, as opening them would. It never writes.
import Broker
import Cluster
package import FileIO
import Raft
package import SegmentedLog

/// Checks that the files of a data folder are consistent with each other.
package enum EvidenceCheck {
    /// Describes the first inconsistency of each replica; empty if `directory` is not a node's data folder.
    ///
    /// `logs` is the result of `SegmentedLog.verifyAll(below:fileSystem:)` for that folder.
    package static func contradictions(
        in directory: String, logs: [SegmentedLog.Verification], fileSystem: any FileSystem
    ) throws(NodeError) -> [String] {
        let raft = directory + "/node/raft"
        guard try onDisk({ () throws(FileIOError) in try fileSystem.exists(raft) }) else { return [] }
        let files = try onDisk { () throws(FileIOError) in try fileSystem.list(raft) }
        var found: [String] = []
        var names = Set(files.filter { $0.hasSuffix(".state") }.map { String($0.dropLast(6)) })
        if files.contains("registry") {
            do throws(NodeError) {
                names.formUnion(
                    try GroupRegistry.open(directory: directory, mustExist: true, fileSystem: fileSystem).names)
            } catch {
                found.append("\(error)")
            }
        }
        if let problem = try controllerProblem(in: "\(directory)/node/controller", fileSystem) {
            found.append("controller: \(problem)")
        }
        let numbered = Dictionary(
            try ReplicaNames.numbered(in: directory, fileSystem: fileSystem).map { ($0.stem, $0) }
        ) { first, _ in first }
        let logs = Dictionary(logs.map { ($0.directory, $0) }) { first, _ in first }
        for stem in names.sorted() {
            let names = numbered[stem] ?? ReplicaNames(stem)
            let log = logs["\(directory)/\(names.folder)"]
            let problem = problem(of: stem, raft, log, fileSystem) ?? baseProblem(of: names, raft, log, fileSystem)
            if let problem { found.append("\(names.title): \(problem)") }
        }
        return found
    }

    /// The controller's state must be intact and cover all entries before its log's start.
    private static func controllerProblem(
        in folder: String, _ fileSystem: any FileSystem
    ) throws(NodeError) -> String? {
        let first = try onDisk { () throws(FileIOError) in try GroupRepair.firstIndex(ofLog: folder, fileSystem) }
        do throws(ControllerSnapshotError) {
            let covered = try ControllerSnapshot.load(beside: folder, fileSystem)?.point.index ?? 0
            return first > covered + 1
                ? "its log begins at entry \(first), yet its state covers entries up to \(covered) only" : nil
        } catch {
            return "\(error)"
        }
    }

    private static func problem(
        of name: String, _ raft: String, _ log: SegmentedLog.Verification?, _ fileSystem: any FileSystem
    ) -> String? {
        let record: HardStateRecord
        do throws(SegmentedLogError) {
            guard let stored = try HardStateFile.read(path: "\(raft)/\(name).state", fileSystem: fileSystem) else {
                return "term and vote are missing"
            }
            record = stored
        } catch {
            return "\(error)"
        }
        if record.isRecovering { return nil }
        guard let log else { return "its state file has term \(record.term), but the log is missing" }
        guard let last = log.lastIndex, log.newestHead >= record.floor.head, last >= record.floor.index else {
            return
                "the log ends at entry \(log.lastIndex ?? log.newestHead), yet entries up to \(record.floor.index) "
                + "were "
                + "recorded as durable"
        }
        return membersProblem("\(raft)/\(name).members", term: record.term, lastIndex: last, fileSystem)
    }

    /// A partition's cleaned records must be intact, and reach to its log.
    private static func baseProblem(
        of names: ReplicaNames, _ raft: String, _ log: SegmentedLog.Verification?, _ fileSystem: any FileSystem
    ) -> String? {
        // The next start replaces all files of a snapshot whose installation was interrupted.
        guard let log, let first = log.firstOffset, let next = log.nextOffset, first <= next,
            (try? fileSystem.exists("\(log.directory)/install")) == false
        else { return nil }
        let members = MembershipFile(path: "\(raft)/\(names.stem).members", fileSystem: fileSystem)
        do throws(SegmentedLogError) {
            try BaseFolder(log.directory, of: names.group, beside: members, on: fileSystem).verify(before: first..<next)
            return nil
        } catch {
            return "\(error)"
        }
    }

    /// The membership file is written before a group runs, so it must exist if the term is above 0.
    private static func membersProblem(
        _ path: String, term: UInt64, lastIndex: UInt64, _ fileSystem: any FileSystem
    ) -> String? {
        do throws(SegmentedLogError) {
            guard let base = try MembershipFile(path: path, fileSystem: fileSystem).load() else {
                return term > 0 ? "its state file has term \(term), but the list of its members is missing" : nil
            }
            guard base.index <= lastIndex else {
                return "the members are known as of entry \(base.index), yet the log ends at entry \(lastIndex)"
            }
            return nil
        } catch {
            return "\(error)"
        }
    }
}
