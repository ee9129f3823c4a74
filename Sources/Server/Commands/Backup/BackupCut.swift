// A backup's cut separates the transactions that the backup holds from those that it leaves out. The coordinators hold
// new commits while their copies begin. Each partition's copy then ends before the first commit that follows the cut.
import ServerConfig
import StrataClient
import Synchronization

/// One attempt at a cut. Call ``release()`` in the end, also after a failure.
final class BackupCut: Sendable {
    /// How often the cut is renewed. The coordinators forget a cut a minute after its last renewal.
    static let keepInterval: Duration = .seconds(15)
    /// The timeout of the request that pauses commits: a little more than the longest pause.
    private static let holdTimeout: Duration = .seconds(12)
    private static let stepTimeout: Duration = .seconds(4)
    private static let pause: Duration = .milliseconds(250)

    private struct State {
        /// The nodes to ask. Nodes that have failed come last.
        var addresses: [String]
        var keeper: Task<Void, Never>?
        /// Why the cut has lapsed; nil while it is valid.
        var lapse: String?
    }

    let number: UInt64
    private let client: StrataClient
    private let keepInterval: Duration
    private let state: Mutex<State>

    init(
        unixMilliseconds: Int64, addresses: [String], client: StrataClient,
        keepInterval: Duration = BackupCut.keepInterval
    ) {
        number = UInt64(clamping: unixMilliseconds) << 16 | UInt64.random(in: 1...0xFFFF)
        (self.client, self.keepInterval) = (client, keepInterval)
        state = Mutex(State(addresses: addresses))
    }

    /// Makes the coordinators hold new commits.
    func hold(at address: String) async throws {
        switch try await client.cut(.hold, number: number, at: address, within: Self.holdTimeout) {
        case .done: return
        // A cut is made only if the controller has coordinators.
        case .needless: throw ClientError(.unavailable, "\(address) does not know the coordinators yet")
        case .refused(let reason): throw ClientError(.unavailable, reason)
        }
    }

    /// Lets commits continue, and renews the cut until it is released.
    /// - Throws: `ClientError` if the hold has lapsed.
    func endHold() async throws {
        try await keep(tryingFor: Self.stepTimeout)
        let keeper = Task {
            while lapse == nil, (try? await Task.sleep(for: keepInterval)) != nil {
                // Only a refusal ends the cut, and `keep` notes that.
                try? await keep(tryingFor: .seconds(60))
            }
        }
        state.withLock { $0.keeper = keeper }
    }

    /// Throws if the cut is known to have lapsed.
    func check() throws(CommandError) {
        guard let lapse else { return }
        throw .failed(
            "the backup could hold parts of transactions because its cut has lapsed, so there is no backup: "
                + "\(lapse); run the command again")
    }

    /// Proves that the cut has lasted until now.
    func confirm(tryingFor timeout: Duration) async throws {
        do {
            try await keep(tryingFor: timeout)
        } catch let error as ClientError where error.code == .unavailable {
            try check()
            throw CommandError.failed(
                "no node confirms that the backup holds whole transactions, so there is no backup: \(error)")
        }
    }

    /// Ends the cut, also if the calling task is cancelled. If no node answers, the cut lapses by itself.
    func release() async {
        state.withLock { $0.keeper }?.cancel()
        await Task { _ = try? await askEachNode(.release) }.value
    }

    private var lapse: String? { state.withLock { $0.lapse } }

    private func keep(tryingFor timeout: Duration) async throws {
        let deadline = ContinuousClock.now + timeout
        while true {
            do {
                return try await askEachNode(.keep)
            } catch let error as ClientError where error.code == .unavailable && lapse == nil && .now < deadline {
                try await Task.sleep(for: Self.pause)
            }
        }
    }

    /// Asks one node after the other, until one performs the step or refuses it.
    private func askEachNode(_ step: BackupCutStep) async throws {
        var failures: [String] = []
        for address in state.withLock({ $0.addresses }) where lapse == nil || step == .release {
            try Task.checkCancellation()
            do {
                switch try await client.cut(step, number: number, at: address, within: Self.stepTimeout) {
                case .done: return
                case .needless: failures.append("\(address) does not know the coordinators yet")
                case .refused(let reason): state.withLock { $0.lapse = reason }
                }
            } catch let error as ClientError where error.code == .unavailable {
                failures.append(error.description)
                state.withLock { $0.addresses = $0.addresses.filter { $0 != address } + [address] }
            }
        }
        throw ClientError(.unavailable, lapse ?? failures.joined(separator: "; "))
    }
}
