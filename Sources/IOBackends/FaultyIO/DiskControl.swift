// Injects disk faults into a running process: a file in the data folder names the fault. That file is read with plain
// system calls, so that the fault does not affect it.
import Glibc

/// The control file of one disk.
struct DiskControl: Sendable {
    enum Order: Hashable, Sendable {
        case none
        case full
    }

    /// The name of the file in the data folder.
    static let fileName = "disk-control"
    private static let pollNanoseconds = 2_000_000

    let path: String

    /// Blocks while the file says `stall`, then returns the fault that it selects. Costs one failing open(2) if the
    /// file is missing.
    func obey() -> Order {
        while true {
            switch word() {
            case "stall":
                var rest = timespec(tv_sec: 0, tv_nsec: Self.pollNanoseconds)
                nanosleep(&rest, nil)
            case "full": return .full
            default: return .none
            }
        }
    }

    /// The file says `low`: no failure is injected, but the disk reports no free space.
    var isNearlyFull: Bool { word() == "low" }

    private func word() -> String {
        let descriptor = Glibc.open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 16)
        let count = Glibc.read(descriptor, &bytes, bytes.count)
        return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self)
    }
}
