// Injects faults into single nodes of the embedded cluster, and undoes them.
import Base
import Foundation
import Glibc
import LabKit
package import LoadCore

extension EmbeddedCluster {
    /// The search for the leader skips a disturbed node, and its exit is not an error.
    func setDisturbed(_ isDisturbed: Bool, at index: Int) {
        nodes[index].isDisturbed = isDisturbed
    }

    /// Removes the folder of a node that does not run. Started again, it asks to be added as a new member.
    func wipe(_ index: Int) throws(LoadGenError) {
        try LoadGenError.wrapping(FileManager.default.removeItem(atPath: nodes[index].dataFolder)) {
            .cluster("can't wipe \(nodes[index].name): \($0)")
        }
        nodes[index].joins = true
    }

    /// Injects `fault` into a node.
    /// - Returns: the time just before the injection.
    package func inject(_ fault: LeaderFault, at index: Int) throws(LoadGenError) -> UInt64 {
        if fault == .kill { return kill(index) }
        if fault == .transfer { return try transfer(from: index) }
        let now = MonotonicClock.now()
        switch fault {
        case .kill, .transfer: break
        case .pause: pause(index)
        case .partition: try network.isolate(index, of: nodes.count)
        case .partitionIn: try network.isolate(index, of: nodes.count, outgoing: false)
        case .partitionOut: try network.isolate(index, of: nodes.count, incoming: false)
        case .graceful, .rollingRestart:
            nodes[index].isDisturbed = true
            nodes[index].process?.send(SIGTERM)
        case .diskStall: try order("stall", at: index)
        }
        return now
    }

    /// Undoes `fault`. Does not wait for the node to catch up.
    package func undo(_ fault: LeaderFault, at index: Int) throws(LoadGenError) {
        switch fault {
        case .kill: try start(index)
        case .transfer: break
        case .pause: resume(index)
        case .partition, .partitionIn, .partitionOut: try network.heal()
        case .graceful, .rollingRestart:
            let ended = nodes[index].process?.waitForExit(seconds: EmbeddedCluster.stopSeconds) ?? true
            guard ended else {
                throw LoadGenError.cluster("\(nodes[index].name) did not exit in time after SIGTERM")
            }
            nodes[index].process = nil
            try start(index)
        case .diskStall: try order(nil, at: index)
        }
    }

    /// SIGSTOP. The node counts as disturbed until ``resume(_:)``.
    package func pause(_ index: Int) {
        nodes[index].isDisturbed = true
        nodes[index].process?.send(SIGSTOP)
    }

    func resume(_ index: Int) {
        nodes[index].process?.send(SIGCONT)
        nodes[index].isDisturbed = false
    }

    /// Sets the disk fault of a node that was started with `--fault disk-control`; nil clears the fault.
    func order(_ word: String?, at index: Int) throws(LoadGenError) {
        let path = nodes[index].dataFolder + "/disk-control"
        guard let word else {
            unlink(path)
            return
        }
        // Atomic, so that no node reads half a word.
        try LoadGenError.wrapping(Data(word.utf8).write(to: URL(fileURLWithPath: path), options: .atomic)) {
            .failed("can't write \(path): \($0)")
        }
    }
}
