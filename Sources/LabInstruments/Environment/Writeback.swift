// Has the kernel write its dirty pages before a measurement, and not during it. A build leaves gigabytes of them.
import Base
internal import Foundation
internal import Glibc
internal import Synchronization

package final class Writeback: Sendable {
    private let isDone: Atomic<Bool> = Atomic(false)

    /// The disk writes fewer bytes than these too quickly to disturb a window.
    private static let bytesMin: Double = 32 * 1_048_576
    /// After this time the measurement begins anyway, and its checks tell whether it was disturbed.
    package static let secondsMax: Double = 15

    /// Waits until the kernel has written what is waiting, if that is much.
    /// - Parameter announce: gets the waiting bytes first.
    package static func finish(announce: (Double) -> Void = { _ in }) {
        let text = String(decoding: FileManager.default.contents(atPath: "/proc/meminfo") ?? Data(), as: UTF8.self)
        let bytes = waitingBytes(in: text)
        guard bytes >= bytesMin else { return }
        announce(bytes)
        let (task, began) = (Writeback(), MonotonicClock.now())
        WorkerThread(name: "writeback") {
            sync()
            task.isDone.store(true, ordering: .releasing)
        }
        while !task.isDone.load(ordering: .acquiring),
            MonotonicClock.seconds(from: began, to: MonotonicClock.now()) < secondsMax
        {
            MonotonicClock.sleep(seconds: 0.01)
        }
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
