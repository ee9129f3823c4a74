// The trait that every suite has. It says what may run beside the suite, and limits its time. All tests share one
// process and its few threads, so a deadline on a socket would pass while a simulation computes.
import Foundation
package import Testing

/// Makes a suite wait for its turn, and ends the run if the suite then takes too long.
package struct SuiteTurn: SuiteTrait, TestScoping {
    /// Whether the enclosing suite has its turn already.
    @TaskLocal private static var hasTurn = false
    private static let turns = Turns(placeCount: 3)

    fileprivate let isExclusive: Bool
    fileprivate let minutes: Int

    package func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        guard !Self.hasTurn else { return try await limited(test, function) }
        await Self.turns.begin(isExclusive: isExclusive)
        defer { Self.turns.end(isExclusive: isExclusive) }
        try await Self.$hasTurn.withValue(true) { try await limited(test, function) }
    }

    private func limited(_ test: Test, _ function: @Sendable () async throws -> Void) async throws {
        // Testing's own time limit only cancels a task, which ends no loop and no system call. The trap makes the
        // runtime print where each thread is.
        let watchdog = DispatchSource.makeTimerSource(queue: DispatchQueue(label: "time limit"))
        watchdog.setEventHandler { fatalError("the suite \(test.name) has not ended within \(minutes) minutes") }
        watchdog.schedule(deadline: .now() + .seconds(minutes * 60))
        watchdog.activate()
        defer { watchdog.cancel() }
        guard isExclusive else { return try await function() }
        try await ParallelizationTrait.serialized.provideScope(for: test, testCase: nil, performing: function)
    }
}

extension SuiteTrait where Self == SuiteTurn {
    /// For suites that only compute. They run beside each other, and have ten minutes.
    package static var shared: Self { .shared(minutes: 10) }

    /// For suites that wait for sockets, processes or threads. Their tests run one at a time, with nothing beside them,
    /// and have ten minutes together.
    package static var exclusive: Self { .exclusive(minutes: 10) }

    package static func shared(minutes: Int) -> Self { Self(isExclusive: false, minutes: minutes) }

    package static func exclusive(minutes: Int) -> Self { Self(isExclusive: true, minutes: minutes) }
}
