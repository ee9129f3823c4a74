// Proposes offset commits. A request's commits for one group are posted together, so they can share one thread wake-up
// and one log entry. Each commit succeeds or fails on its own.
package import Cluster
package import ConsumerGroups
import Synchronization

extension ReplicatedGroups {
    /// A commit whose topic names are resolved to ids.
    private struct PlacedCommit: Sendable {
        /// The commit's position in the request.
        var place: Int
        var commit: NamedCommit
        var offsets: [OffsetToCommit]
    }

    /// Stores several commits, each one atomically. Completes once, with one result per commit in the same order.
    package func commit(
        _ commits: [NamedCommit], completion: @escaping @Sendable ([Result<Void, RequestError>]) -> Void
    ) {
        guard !commits.isEmpty else { return completion([]) }
        let answers = CommitAnswers(count: commits.count, completion)
        var found: [String: [PlacedCommit]] = [:]
        for (place, commit) in commits.enumerated() {
            if case .success(let offsets) = resolved(commit.offsets) {
                // The dictionary would take another spelling for the same group.
                let placed = PlacedCommit(place: place, commit: commit, offsets: offsets)
                if found[commit.group]?[0].commit.group.utf8.elementsEqual(commit.group.utf8) == false {
                    order([placed], of: commit.group, answers)
                } else {
                    found[commit.group, default: []].append(placed)
                }
                continue
            }
            resolve(commit.offsets, { answers.set(place, $0) }) { [self] offsets in
                order([PlacedCommit(place: place, commit: commit, offsets: offsets)], of: commit.group, answers)
            }
        }
        for (group, commits) in found { order(commits, of: group, answers) }
    }

    /// Proposes commits of one group.
    private func order(_ commits: [PlacedCommit], of group: String, _ answers: CommitAnswers) {
        let refuse: @Sendable (Result<Void, RequestError>) -> Void = { result in
            for commit in commits { answers.set(commit.place, result) }
        }
        lead(group, refuse) { [self] groups, leadership -> Result<(UInt64, [Int: RequestError]), RequestError> in
            var fenced: [Int: RequestError] = [:]
            for commit in commits {
                if let full = refusal(ofAdding: commit.offsets, to: group, in: groups) {
                    fenced[commit.place] = full
                    continue
                }
                fenced[commit.place] = leadership.refusal(of: commit.commit, in: groups)
            }
            return .success((leadership.time, fenced))
        } then: { [self] decision, coordinator, _ in
            let (time, fenced) = decision
            for (place, refusal) in fenced { answers.set(place, .failure(refusal)) }
            guard fenced.count < commits.count else { return }
            let proposals = (fenced.isEmpty ? commits : commits.filter { fenced[$0.place] == nil }).map { placed in
                let command = GroupCommand.commitOffsets(
                    OffsetCommit(
                        group: group, memberID: placed.commit.member, epoch: placed.commit.epoch,
                        offsets: placed.offsets, time: time, retentionMs: placed.commit.retentionMs))
                return proposal(command) { answers.set(placed.place, $0.map { _ in }) }
            }
            inbox.post(proposals, to: coordinator.group)
        }
    }

    /// Sets offsets of a group without members, and creates the group if needed.
    package func setOffsets(
        _ offsets: [NamedOffset], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        resolve(offsets, completion) { [self] offsets in
            order(group, completion) { [self] groups, leadership in
                if let full = refusal(ofAdding: offsets, to: group, in: groups) { return .failure(full) }
                return .success(.setOffsets(OffsetCommit(group: group, offsets: offsets, time: leadership.time)))
            }
        }
    }

    /// Removes offsets of a group without members.
    package func deleteOffsets(
        _ partitions: [TopicPartition], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        order(group, completion) { _, _ in .success(.deleteOffsets(group: group, partitions)) }
    }

    /// Resolves topic names to ids. Catches up with the controller if a topic is unknown, because it may be new.
    func resolve(
        _ offsets: [NamedOffset], _ completion: @escaping @Sendable (Result<Void, RequestError>) -> Void,
        _ found: @escaping @Sendable ([OffsetToCommit]) -> Void
    ) {
        if case .success(let resolved) = resolved(offsets) { return found(resolved) }
        directory.catchUp { [self] result in
            switch result.flatMap({ self.resolved(offsets) }) {
            case .success(let resolved): found(resolved)
            case .failure(let error): completion(.failure(error))
            }
        }
    }

    private func resolved(_ offsets: [NamedOffset]) -> Result<[OffsetToCommit], RequestError> {
        Result { () throws(RequestError) in
            var resolved: [OffsetToCommit] = []
            resolved.reserveCapacity(offsets.count)
            for offset in offsets { resolved.append(try offset.resolved(by: directory)) }
            return resolved
        }
    }
}

extension Leadership {
    /// Counts a commit as a sign of life. Refuses it if another member has taken its instance id.
    mutating func refusal(of commit: NamedCommit, in groups: GroupCoordinator) -> RequestError? {
        guard let member = commit.member else { return nil }
        let name = GroupMemberName(group: commit.group, member: member)
        noteClassicContact(name, generation: commit.epoch, in: groups)
        return RequestError.refusal { () throws(GroupError) in try groups.checkInstance(commit.instanceID, of: name) }
    }
}

/// Collects the results of one request's commits, and completes when the last one arrives.
final class CommitAnswers: Sendable {
    private let state: Mutex<(answers: [Result<Void, RequestError>], missing: Int)>
    private let completion: @Sendable ([Result<Void, RequestError>]) -> Void

    init(count: Int, _ completion: @escaping @Sendable ([Result<Void, RequestError>]) -> Void) {
        state = Mutex((Array(repeating: .success(()), count: count), count))
        self.completion = completion
    }

    /// Called once for each place.
    func set(_ place: Int, _ result: Result<Void, RequestError>) {
        let answers = state.withLock { state -> [Result<Void, RequestError>]? in
            state.answers[place] = result
            state.missing -= 1
            return state.missing == 0 ? state.answers : nil
        }
        if let answers { completion(answers) }
    }
}

extension NamedOffset {
    fileprivate func resolved(by directory: any TopicDirectory) throws(RequestError) -> OffsetToCommit {
        // Such an offset is negative in Kafka's protocol, or comes from an underflow in a client.
        guard offset <= Int64.max else {
            throw RequestError(
                .invalidRequest("\(topic)-\(partition) can't resume at offset \(offset); give 0 or more"))
        }
        let place =
            topicID == 0
            ? try directory.partition(partition, of: topic) : TopicPartition(topic: topicID, partition: partition)
        if clears { return OffsetToCommit.clearing(place, topicName: topic) }
        return OffsetToCommit(
            partition: place, topicName: topic, offset: offset, leaderEpoch: leaderEpoch, metadata: metadata)
    }
}
