// Sees from outside when a node has sealed an idle log.
import FileIO
import PosixIO
import SegmentedLog
import TestSupport

extension TestNode {
    /// Waits until a partition's state file records the whole log as durable.
    func waitForSeal(of partition: String) throws {
        let (disk, states) = (PosixFileSystem(), "\(folder)/\(name)/node/raft")
        try eventually("the log of \(partition) is sealed") {
            let file = try disk.list(states).first { $0.hasPrefix(partition + "@") && $0.hasSuffix(".state") }
            guard let file, let record = try HardStateFile.read(path: "\(states)/\(file)", fileSystem: disk) else {
                return false
            }
            let number = file.dropFirst(partition.count + 1).dropLast(".state".count)
            return try Double(record.floor.index) >= metric("strata_raft_last_index{group=\"partition-\(number)\"}")
        }
    }
}
