// Tests wait for conditions, never for a time. Their one deadline only catches a hang.
import Foundation

/// The deadline of every wait, in seconds. A working system stays far below it, even on a busy machine.
public let waitSecondsMax = 100.0

/// Repeats `check` until it holds. An error counts as "not yet".
/// - Parameter what: evaluated at the deadline, so that it can quote a log.
public func eventually(
    _ what: @autoclosure () -> String, seconds: Double = waitSecondsMax, _ check: () throws -> Bool
) throws {
    let deadline = ContinuousClock.now + .seconds(seconds)
    while true {
        let isLast = ContinuousClock.now >= deadline
        var reason = ""
        do {
            if try check() { return }
        } catch {
            reason = "; \(error)"
        }
        if isLast { throw TestFailure("not within \(seconds) s: \(what())\(reason)") }
        usleep(20_000)
    }
}

/// Polls until `condition` holds, for `waitSecondsMax` at most. Unlike `eventually`, it blocks no thread of
/// Swift's pool, which the tasks under test need.
/// - Returns: whether the condition holds.
public func until(_ condition: () async throws -> Bool) async throws -> Bool {
    let deadline = ContinuousClock.now + .seconds(waitSecondsMax)
    while ContinuousClock.now < deadline {
        if try await condition() { return true }
        try await Task.sleep(for: .milliseconds(2))
    }
    return try await condition()
}
