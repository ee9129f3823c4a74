// Collects what Redis's clients and tools ask about a node, from sources that never block.
package import Cluster
import Foundation
package import FrontEndKit
import NIOCore
import PeerNetworking
package import ServerConfig

extension ServiceGate {
    /// Describes this node for its RESP listener.
    package func outlook(of configuration: ServerConfiguration, memory budget: MemoryBudget) -> NodeOutlook {
        var outlook = NodeOutlook()
        let address = configuration.resp.map { configuration.advertised.address(of: .resp, bound: $0) }
        outlook.address = address?.isDialable == true ? address : nil
        outlook.electionTimeout = .milliseconds(Int64(directory.timing.electionMilliseconds))
        outlook.budgetBytes = budget.totalBytes
        outlook.memory = { Self.memory(in: budget) }
        outlook.isStopping = { self.isStopping }
        outlook.peers = { [directory] in
            let others = (directory.cluster?.members ?? []).filter { $0.id != directory.member.id }
            return Dictionary(others.map { ($0.name, directory.arrivals.counter(of: $0.id).value) }) { $1 }
        }
        return outlook
    }

    /// A new count of the memtables could wait for a store's lock. So the last count of the whole stores bounds them,
    /// and so do the process's anonymous pages.
    private static func memory(in budget: MemoryBudget) -> NodeOutlook.Memory? {
        guard let file = FileHandle(forReadingAtPath: "/proc/self/status") else { return nil }
        defer { try? file.close() }
        let lines = String(decoding: (try? file.readToEnd()) ?? Data(), as: UTF8.self).split(separator: "\n")
        // The lines are like `VmRSS: 1234 kB`; see proc_pid_status(5).
        func bytes(_ name: String) -> Int? {
            lines.first { $0.hasPrefix(name) }.flatMap { Int($0.filter(\.isNumber)) }.map { $0 << 10 }
        }
        guard let resident = bytes("VmRSS:") else { return nil }
        let allocated = MemoryReport(of: budget, memtableBytes: budget.usedBytes(of: .store)).allocatedBytes
        return NodeOutlook.Memory(
            usedBytes: min(allocated, bytes("RssAnon:") ?? resident), residentBytes: resident,
            peakBytes: max(resident, bytes("VmHWM:") ?? 0))
    }
}
