// Turns requests about transactions into commands of their coordinators, and sends the markers. A command is judged
// when it is applied, so a deposed leader refuses nothing for good. Changes of ids use no blocking thread.
package import Cluster
package import ConsumerGroups
import Storage
import Synchronization

/// The transactions of a cluster.
///
/// A transactional id belongs to the coordinator that a group of the same name would have. Other nodes answer
/// `notLeader`. A refusal is `RequestError.invalid` with a `groupErrorCode`: see ``TransactionRefusal/Reason``. Until
/// every member can read transactions, changes fail with `unsupported`. A request may be repeated after any failure.
extension ReplicatedGroups {
    /// A coordinator that this node leads, and whose desk is current.
    struct Led: Sendable {
        let coordinator: Coordinator
        let term: UInt64

        /// Uses the desk, with the time for a command.
        func atDesk<Value: Sendable>(_ body: (inout TransactionDesk, _ time: UInt64) -> Value) -> Value {
            coordinator.desk.withLock { desk in
                let time = desk.lead(term: term)
                return body(&desk, time)
            }
        }
    }

    private static let stillEnding: RequestError = RequestError(
        TransactionRefusal(.concurrent, "the producer's last transaction is still ending; try again"))

    // MARK: Producers

    /// Fences the earlier instances of an id, and ends their transaction before it answers.
    /// - Parameter former: the caller's last identity, if it only wants a higher epoch.
    package func initProducer(
        _ id: String, timeoutMs: Int32, former: TransactionalProducer?,
        completion: @escaping @Sendable (Result<TransactionalProducer, RequestError>) -> Void
    ) {
        if let refusal = TransactionCoordinator.refusal(ofID: id, timeoutMs: timeoutMs, under: settings) {
            return completion(.failure(RequestError(refusal)))
        }
        let caller = TransactionalProducer(id: id, producerID: former?.producerID ?? -1, epoch: former?.epoch ?? -1)
        leadTransactions(of: id, completion) { [self] led, participants in
            let known = led.atDesk { desk, _ in desk.transactions[id] }
            if known?.isExhausted == false { return initialize(caller, timeoutMs, spareID: -1, led, completion) }
            if known == nil, inbox.diskRoom == .full { return completion(.failure(Self.diskIsFull)) }
            participants.reserveProducerID(for: led.coordinator.number) { [self] result in
                result.proceed(orFail: completion) { initialize(caller, timeoutMs, spareID: $0, led, completion) }
            }
        }
    }

    private func initialize(
        _ caller: TransactionalProducer, _ timeoutMs: Int32, spareID: Int64, _ led: Led,
        _ completion: @escaping @Sendable (Result<TransactionalProducer, RequestError>) -> Void
    ) {
        let time = led.atDesk { $1 }
        propose(.initProducer(caller: caller, timeoutMs: timeoutMs, spareID: spareID, time: time), to: led.coordinator)
        {
            [self] result in
            result.proceed(orFail: completion) { epoch in
                // If another instance came meanwhile, this identity is fenced.
                let producerID = led.atDesk { desk, _ in desk.transactions[caller.id]?.producer.producerID } ?? spareID
                let producer = TransactionalProducer(
                    id: caller.id, producerID: producerID, epoch: Int16(clamping: epoch))
                awaitMarkers(of: caller.id, led) { completion($0 ? .success(producer) : .failure(Self.stillEnding)) }
            }
        }
    }

    // MARK: Participants

    /// Tells for each partition why it can't take part in a transaction; nil if it can.
    package func check(
        _ partitions: [NamedPartition],
        completion: @escaping @Sendable (Result<[RequestError?], RequestError>) -> Void
    ) {
        find(partitions, completion) { found in
            completion(.success(found.map { if case .failure(let error) = $0 { error } else { nil } }))
        }
    }

    /// Catches up with the controller if a partition is refused, because its topic may be new or changed.
    private func find<Value: Sendable>(
        _ partitions: [NamedPartition], _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ found: @escaping @Sendable ([Result<TopicPartition, RequestError>]) -> Void
    ) {
        guard let participants else { return completion(.failure(Self.withoutParticipants)) }
        let resolveAll: @Sendable () -> [Result<TopicPartition, RequestError>] = {
            partitions.map { partition in Result { () throws(RequestError) in try participants.participant(partition) }
            }
        }
        let known = resolveAll()
        if known.allSatisfy({ (try? $0.get()) != nil }) { return found(known) }
        directory.catchUp { $0.proceed(orFail: completion) { found(resolveAll()) } }
    }

    /// Adds all these participants or none, and opens a transaction if none is open.
    /// Completes with the transaction's number.
    package func add(
        _ partitions: [NamedPartition], groups: [String], to producer: TransactionalProducer,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        find(partitions, completion) { [self] found in
            Result { () throws(RequestError) in try found.map { (one) throws(RequestError) in try one.get() } }
                .proceed(orFail: completion) { add($0, groups: groups, to: producer, completion) }
        }
    }

    private func add(
        _ partitions: [TopicPartition], groups: [String], to producer: TransactionalProducer,
        _ completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        leadTransactions(of: producer.id, completion) { [self] led, participants in
            let numbers = groups.map { UInt32(Coordinator.number(for: $0, among: Int(Coordinator.count))) }
            // One more than the limit is enough for the refusal, and keeps the entry small.
            let all = Set(partitions + numbers.compactMap(participants.participant(coordinator:))).sorted()
                .prefix(TransactionLimits.participantsMax + 1)
            awaitMarkers(of: producer.id, led) { [self] _ in
                let command = led.atDesk { desk, time in
                    let marked = desk.transactions[producer.id].flatMap { desk.isMarked($0) ? $0.decision : nil }
                    return TransactionCommand.add(
                        Array(all), to: producer, marked: marked?.transaction.number ?? 0, time: time)
                }
                propose(command, to: led.coordinator, completion: completion)
            }
        }
    }

    // MARK: Ending

    /// Commits or aborts. It answers when all participants have their markers, or a second after the decision.
    /// Fails with ``RequestError/Invalid/lateEnd`` if the proof does not cover the open transaction.
    package func end(
        _ producer: TransactionalProducer, commits: Bool, proof: TransactionProof,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        leadTransactions(of: producer.id, completion) { [self] led, _ in
            let (id, time) = led.atDesk { desk, time in (desk.transactions[producer.id], time) }
            if let id, id.producer == producer, !proof.covers(id, time: time, now: clock()) {
                let why = "this request to end a transaction may be meant for an earlier one; nothing was changed"
                // A deposed leader may not have seen the transaction begin.
                return confirm(led.coordinator, term: led.term) {
                    completion($0.flatMap { .failure(.invalid(.lateEnd, why)) })
                }
            }
            propose(.end(producer, number: id?.number ?? 0, commits: commits, time: time), to: led.coordinator) {
                [self] result in
                result.proceed(orFail: completion) { _ in
                    awaitMarkers(of: producer.id, led) { _ in completion(.success(())) }
                }
            }
        }
    }

    private func awaitMarkers(of id: String, _ led: Led, _ waiter: @escaping TransactionDesk.Waiter) {
        let now = clock() / 1_000_000
        carryOut(led.atDesk { desk, _ in desk.awaitMarkers(of: id, now: now, waiter) }, for: led.coordinator)
    }

    /// Sends what is missing, and ends what has timed out.
    func advanceTransactions(of coordinator: Coordinator, term: UInt64) {
        guard coordinator.isCurrent(in: term) else { return }
        let now = clock() / 1_000_000
        carryOut(coordinator.desk.withLock { $0.advance(term: term, now: now) }, for: coordinator)
    }

    private func carryOut(_ work: TransactionDesk.Work, for coordinator: Coordinator) {
        for (decision, participant) in work.markers {
            participants?.mark(participant, with: decision) { [self] result in
                let hasMarker = (try? result.get()) != nil
                let work = coordinator.desk.withLock {
                    $0.note(participant, hasMarker: hasMarker, of: decision.transaction)
                }
                carryOut(work, for: coordinator)
            }
        }
        for (position, command) in work.commands.enumerated() {
            // What fails is due again at the next poll.
            propose(command, to: coordinator) { _ in if position == 0 { coordinator.desk.withLock { $0.tickEnded() } } }
        }
        for (waiter, isMarked) in work.answers { waiter(isMarked) }
    }

    // MARK: Descriptions

    /// Describes an id at its coordinator's leader.
    package func describeTransaction(
        _ id: String, completion: @escaping @Sendable (Result<TransactionDescription, RequestError>) -> Void
    ) {
        let unknown = RequestError(TransactionRefusal(.notFound, "there is no transactional id \(id.excerpt)"))
        locate(id, makes: false, completion) { [self] group in
            guard group != nil else { return completion(.failure(unknown)) }
            leadTransactions(of: id, completion) { [self] led, _ in
                confirm(led.coordinator, term: led.term) { [self] result in
                    result.proceed(orFail: completion) {
                        let isTaken = blocking.offer { [self] in
                            completion(describe(id, led).flatMap { $0.map { .success($0) } ?? .failure(unknown) })
                        }
                        if !isTaken { completion(.failure(.tooManyReads)) }
                    }
                }
            }
        }
    }

    /// It may read the store.
    private func describe(_ name: String, _ led: Led) -> Result<TransactionDescription?, RequestError> {
        Result { () throws(StorageError) in try led.coordinator.transactionalID(name) }
            .mapError { .storage("\($0)") }
            .map { found in
                led.atDesk { desk, time in
                    (desk.transactions[name] ?? found).map {
                        desk.describe($0, time: time, topicName: directory.name(of:))
                    }
                }
            }
    }

    /// Fails with `unavailable` while a coordinator on this node has no leader.
    /// - Parameter isWanted: selects the ids, in memory and on disk. Nil lists all that are in memory, which include
    ///   those with unfinished transactions. More than ``TransactionLimits/listedIDsMax`` on disk are refused.
    package func listTransactions(
        where isWanted: (@Sendable (TransactionDescription) -> Bool)?,
        completion: @escaping @Sendable (Result<TransactionListing, RequestError>) -> Void
    ) {
        let serving = all.filter { statuses.outage(of: $0.group) == nil }
        let led = serving.compactMap { coordinator in
            ledTerm(of: coordinator.group).map { Led(coordinator: coordinator, term: $0) }
        }
        guard !serving.contains(where: isElecting), led.allSatisfy({ $0.coordinator.isCurrent(in: $0.term) })
        else { return completion(.failure(Self.electing)) }
        fanOut(led.count) { [self] position, done in
            confirm(led[position].coordinator, term: led[position].term) { done($0.mapError { _ in Self.electing }) }
        } completion: { [self] result in
            blocking.run { [self] in
                completion(result.flatMap { _ in listing(of: led, where: isWanted) })
            }
        }
    }

    /// Blocks.
    private func listing(
        of led: [Led], where isWanted: (@Sendable (TransactionDescription) -> Bool)?
    ) -> Result<TransactionListing, RequestError> {
        var described: [TransactionDescription] = []
        for led in led {
            // The copy keeps the lock free for the host's thread.
            let (desk, time) = led.atDesk { ($0, $1) }
            func describe(_ id: TransactionalID) -> TransactionDescription {
                desk.describe(id, time: time) { _ in nil }
            }
            guard let isWanted else {
                described += desk.transactions.all.map(describe)
                continue
            }
            do throws(StorageError) {
                let limit = TransactionLimits.listedIDsMax
                guard let ids = try led.coordinator.transactionalIDs(limit: limit, where: { isWanted(describe($0)) })
                else {
                    let what = "idle transactional ids at a coordinator to list without a filter by state or producer"
                    return .failure(RequestError(GroupError.limitExceeded(what, max: limit)))
                }
                described += ids.map(describe)
            } catch {
                return .failure(.storage("\(error)"))
            }
        }
        return .success(
            TransactionListing(
                transactions: described.sorted { $0.producer.id.utf8.lexicographicallyPrecedes($1.producer.id.utf8) },
                coordinators: led.map(\.coordinator.number), coordinatorCount: UInt32(directory.coordinators.count)))
    }

    /// The statistics of the coordinators that this node leads. Returns at once.
    package var transactionStatistics: TransactionStatistics {
        all.reduce(into: retiredStatistics.withLock { $0 }) { $0.add($1.desk.withLock { $0.statistics }) }
    }

    // MARK: Shared steps

    static let withoutParticipants: RequestError = .invalid(.unsupported, "this service has no transactions")

    private func leadTransactions<Value: Sendable>(
        of id: String, _ completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable (Led, any TransactionParticipants) -> Void
    ) {
        guard let participants else { return completion(.failure(Self.withoutParticipants)) }
        whenLeading(id, completion) { coordinator, term, postpone in
            coordinator.isCurrent(in: term) ? body(Led(coordinator: coordinator, term: term), participants) : postpone()
        }
    }

    func propose(
        _ command: TransactionCommand, to coordinator: Coordinator,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        var proposal = Proposal(
            payload: settings.encoded(before: command.encoded), mayForward: false, requiredLevel: FeatureLevel.oldest,
            completion: completion)
        proposal.isChecked = true
        inbox.post(.propose(coordinator.group, proposal))
    }

    /// Starts `count` steps together. Completes once all have ended, with the first failure if there is one.
    func fanOut(
        _ count: Int, step: (Int, @escaping @Sendable (Result<Void, RequestError>) -> Void) -> Void,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard count > 0 else { return completion(.success(())) }
        let answers = CommitAnswers(count: count) { results in
            completion(results.first { (try? $0.get()) == nil } ?? .success(()))
        }
        for position in 0..<count { step(position) { answers.set(position, $0) } }
    }
}

extension TransactionProof {
    /// Whether the request certainly means the id's newest transaction, and not an earlier one.
    /// - Parameters:
    ///   - time: of the coordinator, in milliseconds.
    ///   - now: of the node, in nanoseconds.
    fileprivate func covers(_ id: TransactionalID, time: UInt64, now: UInt64) -> Bool {
        if number == id.number { return true }
        guard let connectedAt else { return number == nil }
        // The coordinator's clock stands still during elections, so the transaction is at least this old.
        return !id.isOpen || (now - min(connectedAt, now)) / 1_000_000 <= time - min(id.openedAt, time)
    }
}

extension TransactionDesk {
    /// - Parameter topicName: nil leaves a topic's partitions out.
    fileprivate func describe(_ id: TransactionalID, time: UInt64, topicName: (UInt64) -> String?)
        -> TransactionDescription
    {
        let isUnfinished = id.isOpen || !isMarked(id)
        let partitions = (isUnfinished ? id.participants : []).compactMap { participant in
            topicName(participant.topic).map { NamedPartition(topic: $0, partition: participant.partition) }
        }
        return TransactionDescription(
            producer: id.producer, state: id.state(isMarked: isMarked(id)), timeoutMs: id.timeoutMs,
            ageMs: isUnfinished ? time - min(id.openedAt, time) : nil,
            partitions: partitions.sorted { ($0.topic, $0.partition) < ($1.topic, $1.partition) })
    }
}
