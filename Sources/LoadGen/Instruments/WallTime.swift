// Wall-clock time, for names and timestamps. Don't use it to measure durations.
import Base
internal import Foundation
import Glibc

/// A moment of civil time, UTC, for file names and report headers.
public struct WallTime: Hashable, Sendable {
    /// The time since 1970-01-01T00:00:00Z.
    public var milliseconds: Int64

    /// Creates a time from milliseconds since 1970.
    public init(milliseconds: Int64) {
        self.milliseconds = milliseconds
    }

    /// Parses the format of ``WallTime/iso8601``. Fails for any other text.
    public init?(iso8601 text: String) {
        guard let date = try? Date.ISO8601FormatStyle(includingFractionalSeconds: true).parse(text) else { return nil }
        milliseconds = Int64((date.timeIntervalSince1970 * 1000).rounded())
        // Foundation also accepts 30 February, an offset, and text after the time.
        guard iso8601 == text else { return nil }
    }

    /// Reads the system's real-time clock.
    public static func now() -> WallTime { WallTime(milliseconds: WallClock.unixMilliseconds()) }

    /// The time in the form `20261121T101502Z`.
    public var compact: String {
        formatted("%Y%m%dT%H%M%SZ")
    }

    /// The time in the form `2026-11-21T10:15:02.118Z`.
    public var iso8601: String {
        let fraction = String((milliseconds % 1000 + 1000) % 1000)
        return formatted("%Y-%m-%dT%H:%M:%S") + "." + String(repeating: "0", count: 3 - fraction.count) + fraction + "Z"
    }

    private func formatted(_ pattern: String) -> String {
        // Rounds down, also before 1970.
        var seconds = time_t(milliseconds / 1000) - (milliseconds % 1000 < 0 ? 1 : 0)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        return withUnsafeTemporaryAllocation(of: CChar.self, capacity: 64) { buffer in
            let count = strftime(buffer.baseAddress!, buffer.count, pattern, &parts)
            return String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
        }
    }
}
