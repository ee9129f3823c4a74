// The name of a run: sortable by time, greppable, safe as a file name.
import Base

/// Names runs as `<UTC>-<commit7>[-dirty]-<suite>-<backend>-<allocator>-<two base-32 digits>`.
public enum RunID {
    private static let digits = Array("abcdefghijklmnopqrstuvwxyz234567")

    /// Returns the name of a run. `seed` determines the last two digits.
    public static func make(
        started: WallTime, environment: RunEnvironment, suite: String, backend: String, allocator: String, seed: UInt64
    ) -> String {
        var random = SeededRandom(seed: seed)
        let tail = String([digits[random.below(32)], digits[random.below(32)]])
        let commit = environment.shortCommit + (environment.dirty ? "-dirty" : "")
        let parts = [started.compact, commit, safe(suite), safe(backend), safe(allocator), tail]
        return parts.joined(separator: "-")
    }

    private static func safe(_ part: String) -> String {
        String(part.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" })
    }
}
