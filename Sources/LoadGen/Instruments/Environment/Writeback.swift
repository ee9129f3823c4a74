// Has the kernel write its dirty pages before a measurement, and not during it. A build leaves gigabytes of them.
import Base
internal import Glibc

package enum Writeback {
    /// The disk writes fewer bytes than these too quickly to disturb a window.
    private static let bytesMin: Double = 32 * 1_048_576
    /// After this time the measurement begins anyway, and its checks tell whether it was disturbed.
    package static let secondsMax: Double = 15

    private typealias SyncCall = @convention(c) (Int32) -> Int32

    /// If there are many dirty pages, waits until the kernel has written those of the file system of `folder`.
    /// - Parameters:
    ///   - seconds: bounds the wait, as ``secondsMax`` does.
    ///   - announce: is called with the number of dirty bytes before the wait.
    package static func finish(
        folder: String, seconds: Double, isInterrupted: () -> Bool, announce: (Double) -> Void = { _ in }
    ) {
        let text = SystemFiles.text("/proc/meminfo")
        let bytes = waitingBytes(in: text)
        guard bytes >= bytesMin, seconds > 0, !isInterrupted() else { return }
        announce(bytes)
        wait(seconds: min(seconds, secondsMax), isInterrupted: isInterrupted) { syncFileSystem(of: folder) }
    }

    /// Runs `work` on a thread of its own, which goes on if the wait ends first.
    /// - Returns: whether `work` has ended.
    @discardableResult
    static func wait(seconds: Double, isInterrupted: () -> Bool, for work: @escaping @Sendable () -> Void) -> Bool {
        let (thread, began) = (WorkerThread(name: "writeback", work), MonotonicClock.now())
        while !thread.join(seconds: 0.01) {
            if isInterrupted() || MonotonicClock.seconds(from: began, to: MonotonicClock.now()) >= seconds {
                return false
            }
        }
        return true
    }

    /// If this fails, the checks of the machine tell whether the pages have disturbed a window.
    private static func syncFileSystem(of folder: String) {
        let file = open(folder, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        // Swift's Glibc lacks this call. The cast is safe, because its type is that of syncfs(2).
        _ = dlsym(nil, "syncfs").map { unsafeBitCast($0, to: SyncCall.self)(file) }
    }

    static func waitingBytes(in meminfo: String) -> Double {
        var bytes = 0.0
        for line in meminfo.split(separator: "\n") where line.hasPrefix("Dirty:") || line.hasPrefix("Writeback:") {
            let kibibytes = UInt64(String(line.filter(\.isNumber))) ?? 0
            bytes += 1024 * Double(kibibytes)
        }
        return bytes
    }
}
