// Finds the process behind an address of this machine, and reads its processor time and memory. It only reads /proc
// and sends no signal. What can't be read is nil, never 0.
import Foundation
package import Glibc
package import LabKit
package import LoadCore

package enum ServerProcess {
    /// Programs that pass connections on. Their processor time is not the server's.
    private static let relays: Set<String> = [
        "docker-proxy", "rootlesskit", "rootlessport", "slirp4netns", "pasta", "ssh", "sshd", "kubectl", "socat",
        "haproxy", "nginx", "envoy", "stunnel", "systemd",
    ]
    /// The state of a listening socket in /proc/net/tcp.
    private static let listening: Substring = "0A"

    /// Returns the processes that listen at the addresses, each once; none unless all are found.
    package static func listening(at addresses: [SocketAddress]) -> [pid_t] {
        let table = SystemFiles.text("/proc/net/tcp") + SystemFiles.text("/proc/net/tcp6")
        var wanted: [Set<String>] = []
        for address in addresses {
            guard address.isLocal else { return [] }
            wanted.append(sockets(in: table, host: address.hostBytes, port: address.port))
        }
        let owners = owners(of: wanted.reduce([]) { $0.union($1) })
        var found: [pid_t] = []
        for sockets in wanted {
            let processes = sockets.reduce(into: Set<pid_t>()) { $0.formUnion(owners[$1] ?? []) }
            guard !processes.isEmpty else { return [] }
            found += processes.sorted().filter { !found.contains($0) }
        }
        return found.contains { relays.contains(String(SystemFiles.text("/proc/\($0)/comm").dropLast())) } ? [] : found
    }

    /// Returns the listening sockets that take connections to an address, named as in /proc/PID/fd.
    /// - Parameter host: an IPv4 or IPv6 address in network byte order.
    static func sockets(in table: String, host: [UInt8], port: UInt16) -> Set<String> {
        // The kernel prints each four bytes as a little-endian number.
        let own = stride(from: 0, to: host.count, by: 4).flatMap { host[$0...].prefix(4).reversed() }
            .map { ($0 < 16 ? "0" : "") + String($0, radix: 16, uppercase: true) }.joined()
        var accepting = [own, String(repeating: "0", count: 32)]
        if host.count == 4 { accepting += ["00000000"] + [own, "00000000"].map { "0000000000000000FFFF0000" + $0 } }
        var sockets: Set<String> = []
        for line in table.split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count > 9, fields[3] == listening else { continue }
            let local = fields[1].split(separator: ":")
            guard local.count == 2, UInt16(local[1], radix: 16) == port else { continue }
            guard accepting.contains(String(local[0])) else { continue }
            sockets.insert("socket:[\(fields[9])]")
        }
        return sockets
    }

    private static func owners(of sockets: Set<String>) -> [String: [pid_t]] {
        guard !sockets.isEmpty else { return [:] }
        let files = FileManager.default
        var owners: [String: [pid_t]] = [:]
        for pid in SystemFiles.processes {
            for file in (try? files.contentsOfDirectory(atPath: "/proc/\(pid)/fd")) ?? [] {
                guard let name = try? files.destinationOfSymbolicLink(atPath: "/proc/\(pid)/fd/\(file)"),
                    sockets.contains(name)
                else { continue }
                owners[name, default: []].append(pid)
            }
        }
        return owners
    }

    /// The user and system time of all threads. /proc counts in ticks of 10 ms, too coarse for a short window.
    package static func processorSeconds(of pid: pid_t) -> Double? {
        var (clock, time): (clockid_t, timespec) = (0, timespec())
        guard clock_getcpuclockid(pid, &clock) == 0, clock_gettime(clock, &time) == 0 else { return nil }
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    package static func memory(of pid: pid_t) -> ServerMemory? {
        let lines = ["status", "smaps_rollup"].flatMap { SystemFiles.text("/proc/\(pid)/\($0)").split(separator: "\n") }
        func bytes(_ name: String) -> UInt64? {
            let line = lines.first { $0.hasPrefix(name + ":") }
            return line.flatMap { ProcessFacts.value(of: name, line: String($0)) }.map { $0 &* 1024 }
        }
        guard let resident = bytes("VmRSS") else { return nil }
        return ServerMemory(
            residentBytes: resident, peakResidentBytes: bytes("VmHWM"), proportionalBytes: bytes("Pss"),
            anonymousBytes: bytes("RssAnon"))
    }

    /// - Parameter countsMachine: Linux counts network bytes and flushes for no process, so one server reports all.
    package static func kernelCounts(of pid: pid_t, countsMachine: Bool) -> KernelCounts {
        let threads = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/task")) ?? []
        var counts = kernelCounts(
            stat: SystemFiles.text("/proc/\(pid)/stat"),
            threads: threads.map { SystemFiles.text("/proc/\(pid)/task/\($0)/status") },
            interfaces: SystemFiles.text("/proc/self/net/dev"))
        counts.diskFlushes = countsMachine ? flushes(diskstats: SystemFiles.text("/proc/diskstats")) : 0
        if !countsMachine { counts.networkBytes = 0 }
        return counts
    }

    /// Linux has counted flushes since 5.5, in the 19th field, and only for whole disks.
    static func flushes(diskstats: String) -> Double? {
        let counts = diskstats.split(separator: "\n").compactMap { $0.split(separator: " ").dropFirst(18).first }
        return counts.isEmpty ? nil : counts.reduce(0) { $0 + Double(UInt64($1) ?? 0) }
    }

    /// Parses the files of proc(5).
    static func kernelCounts(stat: String, threads: [String], interfaces: String) -> KernelCounts {
        var counts = KernelCounts()
        let fields = ProcessFamily.fields(ofStat: stat)
        if fields.count > 12 {
            let ticks = SystemFiles.ticksPerSecond
            (counts.userSeconds, counts.kernelSeconds) = (fields[11] / ticks, fields[12] / ticks)
            counts.pageFaults = fields[7] + fields[9]
        }
        let counted = threads.flatMap { $0.utf8.split(separator: UInt8(ascii: "\n")).suffix(8) }.compactMap { bytes in
            let line = String(decoding: bytes, as: UTF8.self)
            return ProcessFacts.value(of: "voluntary_ctxt_switches", line: line)
                ?? ProcessFacts.value(of: "nonvoluntary_ctxt_switches", line: line)
        }
        if !counted.isEmpty { counts.contextSwitches = counted.reduce(0) { $0 + Double($1) } }
        counts.networkBytes = interfaces.split(separator: "\n").lazy
            .compactMap { ProcessFacts.value(of: "lo", line: String($0)) }.first.map { Double($0) }
        return counts
    }
}
