// Damage below the page cache, read errors that pass, and the truth about both for a test's oracle. Looking at the
// truth never counts as a call, and never changes what the disk does next.
package import FileIO
import Synchronization

/// What an observer of a simulated disk is told.
package enum SimulatedEvent: Hashable, Sendable {
    /// A read of this file has failed, or has returned a damaged byte.
    case faultyRead(String)
    case willRename(String, to: String)
    /// A file, or a folder with its content, is about to be removed.
    case willRemove(String)
}

/// A damaged byte on the device.
package struct SimulatedFlaw: Hashable, Sendable {
    package let path: String
    /// The number that the test gave the damage, such as its time.
    package let mark: UInt64
}

extension SimulatedFileSystem {
    /// Flips bits of a stored byte.
    /// - Parameter isBelowCache: buffered reads see the good byte until ``evictCache()`` or a power cut. A write to its
    ///   sector mends it before that, and a sector that is not synced takes no damage.
    package func damage(
        _ path: String, at position: UInt64, mask: UInt8, isBelowCache: Bool, mark: UInt64
    ) throws(FileIOError) {
        try disk.use { disk throws(FileIOError) in
            guard let node = disk.find(path), position < UInt64(disk.nodes[node].content.count) else {
                throw disk.failure(.write, path, .notFound, "there is no such byte")
            }
            disk.nodes[node].damage(.init(position: Int(position), mask: mask, mark: mark, isBelowCache: isBelowCache))
        }
    }

    /// Drops the clean pages of the cache, so that every read sees the device's damage.
    package func evictCache() {
        disk.state.withLock { disk in for node in disk.nodes.indices { disk.nodes[node].evict() } }
    }

    /// Makes the next `count` reads of paths with one of these suffixes fail. It replaces the last such order, so a
    /// count of 0 ends the errors. A crash ends them too.
    package func failReads(_ count: Int, reason: FileIOError.Reason = .device, pathSuffixes: [String] = [""]) {
        disk.state.withLock { $0.faults.failingReads = .init(reason: reason, count: count, pathSuffixes: pathSuffixes) }
    }

    /// Calls `observer` on the thread of each such call. It may use this file system.
    package func observe(_ observer: (@Sendable (SimulatedEvent) -> Void)?) {
        disk.observer.withLock { $0 = observer.map(SharedDisk.Observer.init) }
    }

    /// The damage that the device has at or below a path, whatever the cache shows.
    package func flaws(below path: String) -> [SimulatedFlaw] {
        disk.state.withLock { disk in disk.find(path).map { disk.flaws(of: $0, at: path) } ?? [] }
    }

    /// A second disk with the same files, as a new process would find them with an empty cache. It has no planned
    /// faults, and only the damage with these marks.
    package func copy(withFlaws marks: Set<UInt64>) -> SimulatedFileSystem {
        var copy = disk.state.withLock { $0 }
        copy.faults = SimulatedFaults()
        copy.closeAll()
        for node in copy.nodes.indices where !copy.nodes[node].flaws.isEmpty {
            copy.nodes[node].mend(except: marks)
            copy.nodes[node].evict()
        }
        return SimulatedFileSystem(copy)
    }
}

extension SimulatedDisk {
    fileprivate func flaws(of node: Int, at path: String) -> [SimulatedFlaw] {
        nodes[node].flaws.map { SimulatedFlaw(path: path, mark: $0.mark) }
            + nodes[node].entries.flatMap { flaws(of: $0.node, at: "\(path)/\($0.name)") }
    }
}
