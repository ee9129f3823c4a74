// Wall-clock time, for names and timestamps. Don't use it to measure durations.
import Base
internal import Foundation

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
        Date.ISO8601FormatStyle(dateSeparator: .omitted, timeSeparator: .omitted).format(wholeSecond)
    }

    /// The time in the form `2026-11-21T10:15:02.118Z`.
    public var iso8601: String { "\(wholeSecond.ISO8601Format().dropLast()).\(String(1000 + fraction).suffix(3))Z" }

    /// The milliseconds since the second began. A `Date` would round them.
    private var fraction: Int64 { (milliseconds % 1000 + 1000) % 1000 }
    private var wholeSecond: Date { Date(timeIntervalSince1970: (Double(milliseconds) / 1000).rounded(.down)) }
}
