// Confirms the state of several groups at once, for an answer that describes them all.
import Cluster
import Synchronization

extension HostInbox {
    /// Completes with those of the groups that have applied, within `timeout` nanoseconds, everything that was
    /// committed before the call. `groups` must not be empty.
    func confirm(_ groups: [GroupID], timeout: UInt64, completion: @escaping @Sendable (Set<GroupID>) -> Void) {
        let tally = Tally(missing: groups.count)
        for group in groups {
            let read = ReadRequest(patience: timeout) { result in
                if let confirmed = tally.note(group, result) { completion(confirmed) }
            }
            post(.read(group, read))
        }
    }
}

private final class Tally: Sendable {
    private let state: Mutex<(confirmed: Set<GroupID>, missing: Int)>

    init(missing: Int) { state = Mutex(([], missing)) }

    /// Returns the confirmed groups if this was the last answer.
    func note(_ group: GroupID, _ result: Result<Void, RequestError>) -> Set<GroupID>? {
        state.withLock { state in
            if case .success = result { state.confirmed.insert(group) }
            state.missing -= 1
            return state.missing == 0 ? state.confirmed : nil
        }
    }
}
