// The local checks of `Server doctor`: open-file limit, memory, processors, io_uring, disk space and sync latency.
import FileIO
import Foundation
import IOBackend
import PosixIO
import ProcessLimits
import ServerConfig
import StrataNode

enum MachineChecks {
    /// The number of durable writes that are timed.
    private static let syncs = 100
    private static let mebibyte: UInt64 = 1 << 20

    static func openFiles() -> DoctorFinding {
        let limit = DescriptorLimit.raise().now
        let partitions = GroupBudget.partitions(within: limit)
        let isGood = limit >= 65_536
        return DoctorFinding(
            check: "open files", found: "\(limit), enough for \(partitions) partitions",
            verdict: limit < 1024 ? .bad : isGood ? .good : .poor,
            remedy: isGood ? nil : "raise the hard limit to 65536 or more (ulimit -Hn, LimitNOFILE)")
    }

    static func memory(totalBytes: Int? = nil, storeBytes: Int, limits: ResourceLimits = .own) -> DoctorFinding {
        let text = kernelFile("/proc/meminfo") ?? ""
        let line = text.split(separator: "\n").first { $0.hasPrefix("MemAvailable:") }
        let machine = line?.split(separator: " ").dropFirst().first.flatMap { UInt64($0) }.map { $0 << 10 }
        guard let available = [machine, limits.memoryLimitBytes, totalBytes.map(UInt64.init)].compactMap({ $0 }).min()
        else {
            return DoctorFinding(check: "memory", found: "unknown", verdict: .poor, remedy: "mount /proc")
        }
        let megabytes = available / mebibyte
        let found = "\(megabytes) MiB available, \(UInt64(storeBytes) / mebibyte) MiB for the store"
        if let totalBytes, totalBytes > limits.memoryLimitBytes ?? limits.machineBytes {
            return DoctorFinding(
                check: "memory", found: found, verdict: .bad, remedy: "lower --memory, or raise the memory limit")
        }
        if let limit = limits.memoryLimitBytes, storeBytes >= limit {
            return DoctorFinding(
                check: "memory", found: found, verdict: .bad, remedy: "lower --store-memory, or raise the memory limit")
        }
        return DoctorFinding(
            check: "memory", found: found,
            verdict: megabytes < 256 ? .bad : megabytes < 1024 ? .poor : .good,
            remedy: megabytes < 1024 ? "give the node 1 GiB or more" : nil)
    }

    static func processors(threads: Int, limits: ResourceLimits = .own) -> DoctorFinding {
        let isGood = threads <= limits.processors
        return DoctorFinding(
            check: "processors", found: "\(limits.processors) usable, --threads is \(threads)",
            verdict: isGood ? .good : .poor, remedy: isGood ? nil : "lower --threads to \(limits.processors)")
    }

    static func ioUring() -> DoctorFinding {
        let backend = IOBackend(.auto)
        let isThere = backend.kind == .uring
        return DoctorFinding(
            check: "io_uring", found: backend.reason, verdict: isThere ? .good : .poor,
            remedy: isThere
                ? nil : "optional: allow io_uring (sysctl kernel.io_uring_disabled=0, the container's seccomp profile)")
    }

    static func space(in folder: String) -> DoctorFinding {
        let place = existing(folder)
        guard let space = (try? PosixFileSystem().space(at: place)).flatMap({ $0 }) else {
            return DoctorFinding(
                check: "disk space", found: "\(place) can't be checked", verdict: .bad, remedy: "give another --data")
        }
        let free = "\(space.freeBytes / mebibyte) of \(space.totalBytes / mebibyte) MiB free"
        let isLow = space.freeBytes < min(256 * mebibyte, space.totalBytes / 20)
        let isTight = space.freeBytes < space.totalBytes / 5
        return DoctorFinding(
            check: "disk space", found: free, verdict: isLow ? .bad : isTight ? .poor : .good,
            remedy: isLow || isTight ? "free some space: a node refuses writes while its disk is nearly full" : nil)
    }

    /// Times small durable writes, one after the other, as a log does them.
    static func syncLatency(in folder: String, mounts: MountTable = .own) -> DoctorFinding {
        let (place, check) = (existing(folder), "disk sync")
        let resolved = URL(fileURLWithPath: place).resolvingSymlinksInPath().path
        if let kind = mounts.mount(holding: resolved)?.kind, ["tmpfs", "ramfs"].contains(kind) {
            return DoctorFinding(
                check: check, found: "\(kind) keeps files in memory only", verdict: .bad,
                remedy: "a restart of the machine loses all data: give a --data folder on a disk")
        }
        let path = "\(place)/strata-doctor-\(UUID().uuidString)"
        let fileSystem = PosixFileSystem()
        defer { try? fileSystem.remove(path) }
        do {
            let file = try fileSystem.open(path, .create)
            let page = [UInt8](repeating: 1, count: 4096)
            let clock = ContinuousClock()
            var times: [Duration] = []
            for number in 0..<syncs {
                times.append(
                    try clock.measure {
                        try file.write(bytes: page, at: UInt64(number * page.count), durability: .power)
                    })
            }
            times.sort()
            let (median, worst) = (milliseconds(times[syncs / 2]), milliseconds(times[syncs - 2]))
            let verdict: DoctorFinding.Verdict = median > 100 ? .bad : median > 10 || worst > 100 ? .poor : .good
            return DoctorFinding(
                check: check, found: "median \(text(median)) ms, 99th percentile \(text(worst)) ms", verdict: verdict,
                remedy: verdict == .good
                    ? nil : "each write waits for a sync: use a faster disk, or one that nobody shares")
        } catch {
            return DoctorFinding(
                check: check, found: "\(error)", verdict: .bad, remedy: "let this user write there, or give --data")
        }
    }

    /// The folder, or the nearest one above it that exists.
    private static func existing(_ folder: String) -> String {
        var url = URL(fileURLWithPath: folder)
        while !FileManager.default.fileExists(atPath: url.path), url.path != "/" { url.deleteLastPathComponent() }
        return url.path
    }

    private static func milliseconds(_ duration: Duration) -> Double {
        duration / .milliseconds(1)
    }

    private static func text(_ milliseconds: Double) -> String { String(format: "%.2f", milliseconds) }
}
