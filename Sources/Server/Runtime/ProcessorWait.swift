// Tells whether a thread spends much of its time waiting for a processor, by the statistics of the kernel's scheduler.
// Without those statistics, processors never count as short.
import Glibc

/// Periodically checks how long one thread has waited for a processor.
struct ProcessorWait {
    /// The nanoseconds between two checks, and the nanoseconds for which a detected shortage stays in effect.
    static let interval: UInt64 = 200_000_000
    static let shortageTime: UInt64 = 1_000_000_000
    /// Processors are short if the thread waits for at least `1 / parts` of the time.
    static let parts: UInt64 = 8

    private var lastCheck: UInt64 = 0
    private var waited: UInt64?

    /// Checks again if the interval has passed. Returns whether processors were short since the last check.
    /// - Parameter statistics: returns the thread's nanoseconds on a processor and waiting for one, as text.
    mutating func showsShortage(now: UInt64, statistics: () -> String?) -> Bool {
        guard now >= lastCheck + Self.interval else { return false }
        let elapsed = now - exchange(&lastCheck, with: now)
        let total = statistics()?.split(separator: " ").dropFirst().first.flatMap { UInt64($0) }
        guard let before = exchange(&waited, with: total), let total, total >= before else { return false }
        return total - before >= elapsed / Self.parts
    }

    static func statisticsOfThisThread() -> String? {
        let file = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 64)
        let count = read(file, &bytes, bytes.count)
        return count > 0 ? String(decoding: bytes[..<count], as: UTF8.self) : nil
    }
}
