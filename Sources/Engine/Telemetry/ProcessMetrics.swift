// The standard `process_*` metrics of Prometheus client libraries, so that generic dashboards work. They are read from
// /proc on each scrape; unavailable values are omitted.
import Foundation
import Synchronization

/// The process's resource use, as the kernel reports it.
public enum ProcessMetrics {
    /// Appends the `process_*` metrics to `text`.
    /// - Complexity: O(open files).
    public static func write(to text: inout PrometheusText) {
        func write(_ name: String, _ kind: PrometheusText.Kind, _ help: String, _ value: Double?) {
            guard let value else { return }
            text.family(name, kind, help)
            text.sample(name, [], value)
        }
        let stat = Stat()
        write(
            "process_cpu_seconds_total", .counter, "Processor time of the process, user and system.", stat?.cpuSeconds)
        write("process_threads", .gauge, "Threads of the process.", stat?.threads)
        write("process_resident_memory_bytes", .gauge, "Memory in use, pages of files included.", stat?.residentBytes)
        write("process_virtual_memory_bytes", .gauge, "Address space in use.", stat?.virtualBytes)
        write("process_start_time_seconds", .gauge, "When the process started, since 1970.", stat?.startSeconds)
        write("process_open_fds", .gauge, "Open file descriptors, sockets included.", openDescriptors())
        var limit = rlimit()
        let isKnown = getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0
        write(
            "process_max_fds", .gauge, "The most file descriptors that may be open.",
            isKnown ? Double(limit.rlim_cur) : nil)
    }

    /// The fields of `/proc/self/stat` that matter (proc(5)).
    private struct Stat {
        let cpuSeconds, threads, virtualBytes, residentBytes: Double
        let startSeconds: Double?

        init?() {
            guard let line = ProcessMetrics.read("/proc/self/stat"), let end = line.lastIndex(of: ")") else {
                return nil
            }
            // The command name may contain spaces, so parsing starts after it, at field 3.
            let fields = line[line.index(after: end)...].split(separator: " ").map { Double($0) ?? 0 }
            guard fields.count > 21 else { return nil }
            func field(_ number: Int) -> Double { fields[number - 3] }
            let ticks = Double(max(1, sysconf(Int32(_SC_CLK_TCK))))
            cpuSeconds = (field(14) + field(15)) / ticks
            threads = field(20)
            virtualBytes = field(23)
            residentBytes = field(24) * Double(sysconf(Int32(_SC_PAGESIZE)))
            startSeconds = ProcessMetrics.bootSeconds.map { $0 + field(22) / ticks }
        }
    }

    /// When the machine was started, since 1970; read once, so that a process keeps its start time.
    private static let bootSeconds: Double? = {
        let line = read("/proc/stat")?.split(separator: "\n").first { $0.hasPrefix("btime ") }
        return line.flatMap { Double($0.dropFirst(6)) }
    }()

    private static func openDescriptors() -> Double? {
        guard let folder = opendir("/proc/self/fd") else { return nil }
        defer { closedir(folder) }
        var count = 0
        while readdir(folder) != nil { count += 1 }
        // Excludes `.`, `..` and the descriptor of this listing.
        return Double(max(0, count - 3))
    }

    /// `FileManager.contents` would stop at the first short read, which a file of /proc gives before its end.
    private static func read(_ path: String) -> String? {
        guard let file = FileHandle(forReadingAtPath: path) else { return nil }
        defer { try? file.close() }
        return (try? file.readToEnd()).map { String(decoding: $0, as: UTF8.self) }
    }
}
