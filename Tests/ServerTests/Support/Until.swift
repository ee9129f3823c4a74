// Waits for a state that other threads reach at their own pace.

/// Polls until `condition` holds, for ten seconds or more. It counts polls, so a stall of the machine costs only one.
/// - Returns: whether the condition holds.
func until(_ condition: () -> Bool) async throws -> Bool {
    for _ in 0..<1000 where !condition() { try await Task.sleep(for: .milliseconds(10)) }
    return condition()
}
