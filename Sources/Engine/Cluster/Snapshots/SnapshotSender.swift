// The leader's side of a snapshot transfer: makes a checkpoint, offers it, sends the missing parts within a window and
// a rate limit, and reports the result. A group runs one transfer at a time; other members wait in a queue.
import FileIO
import Raft

struct SnapshotSender {
    /// The group state that the sender needs.
    struct Leadership {
        var term: Term
        /// The first entry that the log still has.
        var logStart: LogIndex
        /// A checkpoint that ends before this entry is of no use to the core.
        var snapshotIndex: LogIndex
        /// Whether the log is being trimmed. No transfer begins meanwhile, because `logStart` is about to move.
        var isTrimming: Bool
        /// Whether this disk needs the space of the log that a transfer holds.
        var needsSpace: Bool
    }
    private struct Checkpoint {
        var folder: String
        var manifest: SnapshotManifest
        var usedAt: UInt64
        /// The time since which members have refused every offer of this checkpoint.
        var refusedSince: UInt64?
    }

    /// Retry intervals for which a refused checkpoint is offered again. After them, the leader makes a new one.
    private static let refusedIntervalsMax: UInt64 = 5
    /// The phrases by which a member of any version says that the files' content was bad. Any other refusal has a cause
    /// on that member.
    private static let wordsOfBadFiles: [String] = ["does not match the manifest", "the received files are refused"]

    private let source: SnapshotSource
    /// Members that wait for their transfer to begin.
    private(set) var waiting: [NodeID] = []
    private var transfer: OutgoingSnapshot? {
        didSet {
            if (oldValue == nil) != (transfer == nil) { source.store.sending(transfer != nil) }
        }
    }
    private var checkpoint: Checkpoint?
    private(set) var isCheckpointing = false
    private var nextCheckpoint: UInt64 = 1
    private var lastTransfer: UInt64
    /// Bytes that may be read for sending now, as of `refilledAt`.
    private var budget: UInt64 = 0
    private var refilledAt: UInt64 = 0
    /// What is left of the bytes that the node's ``CopyPace`` allows. The last chunk may make it negative.
    var allowedBytes: Int = .max
    /// No transfer begins before this time, after one that would fail again.
    private var pausedUntil: UInt64 = 0
    /// The timeouts for which a transfer may stand still while others wait. It grows with each one that gives way, so
    /// that members which take long to check their files can't interrupt each other for ever.
    private var standstillTimeouts: UInt64 = 1

    /// - Parameter seed: transfers count up from here; differs between starts of a node.
    init(source: SnapshotSource, seed: UInt64) {
        self.source = source
        lastTransfer = seed
    }

    /// Whether no transfer is running or queued, and no checkpoint is kept.
    var isIdle: Bool { transfer == nil && waiting.isEmpty && checkpoint == nil && !isCheckpointing }

    /// The member of the running transfer.
    var peer: NodeID? { transfer?.peer }

    /// Bytes that the member still lacks; nil without a transfer.
    var remainingBytes: UInt64? { transfer?.remainingBytes }

    /// The last entry of the checkpoint in use. The log must keep all later entries.
    var sentIndex: LogIndex? {
        transfer != nil || !waiting.isEmpty ? checkpoint?.manifest.point.index : nil
    }

    /// Queues members that need entries the log no longer has.
    mutating func need(_ peers: [NodeID]) {
        for peer in peers {
            // A repeated request means that the running transfer belongs to an earlier leadership.
            if transfer?.peer == peer { transfer = nil }
            if !waiting.contains(peer) { waiting.append(peer) }
        }
    }

    /// Called with every tick while the sender is not idle.
    /// - Parameter leadership: nil while this node does not lead.
    mutating func tick(now: UInt64, leadership: Leadership?, into effects: inout SnapshotEffects) {
        if let leadership {
            if allowedBytes <= 0 { transfer?.excuseStandstill(until: now) }
            if let transfer {
                if now >= transfer.lastHeard + source.settings.timeout {
                    effects.problems.append(
                        (
                            .snapshotFailed,
                            "\(source.group): member \(transfer.peer) timed out while receiving a snapshot"
                        ))
                    end(index: 0, now: now, into: &effects)
                } else if !waiting.isEmpty || leadership.needsSpace,
                    now >= transfer.progress.since + standstillTimeouts * source.settings.timeout
                {
                    // A member whose disk hangs still answers, and the one that waits may be needed for a majority.
                    effects.problems.append(
                        (.snapshotFailed, "\(source.group): the snapshot for member \(transfer.peer) stands still"))
                    standstillTimeouts += 1
                    end(index: 0, now: now, into: &effects)
                    if leadership.needsSpace { dropCheckpoint(into: &effects) }
                } else if now >= max(transfer.lastHeard, transfer.lastOffer) + source.settings.retryInterval {
                    offer(now: now, term: leadership.term, into: &effects)
                }
            }
            start(now: now, leadership: leadership, into: &effects)
            sendChunks(now: now, into: &effects)
        } else {
            waiting = []
            transfer = nil
        }
        if let kept = checkpoint, transfer == nil, waiting.isEmpty,
            now >= kept.usedAt + source.settings.checkpointLifetime
        {
            dropCheckpoint(into: &effects)
            standstillTimeouts = 1
        }
    }

    private mutating func start(now: UInt64, leadership: Leadership, into effects: inout SnapshotEffects) {
        guard transfer == nil, let peer = waiting.first, !leadership.isTrimming, !isCheckpointing, now >= pausedUntil
        else { return }
        guard let kept = checkpoint, kept.manifest.point.index + 1 >= leadership.logStart,
            kept.manifest.point.index >= leadership.snapshotIndex
        else {
            return makeCheckpoint(into: &effects)
        }
        waiting.removeFirst()
        lastTransfer &+= 1
        checkpoint?.usedAt = now
        transfer = OutgoingSnapshot(
            peer: peer, number: lastTransfer, folder: kept.folder, manifest: kept.manifest, lastHeard: now,
            lastOffer: now)
        offer(now: now, term: leadership.term, into: &effects)
    }

    private mutating func offer(now: UInt64, term: Term, into effects: inout SnapshotEffects) {
        guard let transfer else { return }
        self.transfer?.lastOffer = now
        effects.messages.append(
            (
                transfer.peer,
                SnapshotMessage(
                    group: source.group, transfer: transfer.number, content: .offer(term: term, transfer.manifest))
            ))
    }

    // MARK: checkpoints

    private mutating func makeCheckpoint(into effects: inout SnapshotEffects) {
        dropCheckpoint(into: &effects)
        isCheckpointing = true
        let (number, store) = (nextCheckpoint, source.store)
        nextCheckpoint += 1
        effects.tasks.append(
            SnapshotTask(group: source.group) {
                do throws(SnapshotFailure) {
                    return SnapshotOutcome(content: .checkpointed(.success(try store.checkpoint(number))))
                } catch {
                    return SnapshotOutcome(content: .checkpointed(.failure(error)))
                }
            })
    }

    /// - Parameters:
    ///   - members: who belongs to the group, as of each entry.
    ///   - leadership: nil while this node does not lead.
    mutating func checkpointed(
        _ result: Result<SnapshotCheckpoint, SnapshotFailure>, now: UInt64, members: MembershipHistory,
        leadership: Leadership?, into effects: inout SnapshotEffects
    ) {
        assert(isCheckpointing && checkpoint == nil, "a group has at most one checkpoint")
        isCheckpointing = false
        switch result {
        case .success(let made):
            lastTransfer &+= 1
            let manifest = SnapshotManifest(
                format: source.store.format, checkpoint: lastTransfer, point: made.point, nextOffset: made.nextOffset,
                membership: members.membership(asOf: made.point.index), files: made.files)
            checkpoint = Checkpoint(folder: made.folder, manifest: manifest, usedAt: now)
            if let leadership { start(now: now, leadership: leadership, into: &effects) }
        case .failure(let failure):
            effects.problems.append(
                (.checkpointFailed, "\(source.group): no checkpoint could be made for a snapshot: \(failure)"))
            for peer in waiting {
                source.counters.noteFailed()
                effects.ended.append((peer, 0))
            }
            waiting = []
            suspectFiles(now: now, into: &effects)
        }
    }

    private mutating func suspectFiles(now: UInt64, into effects: inout SnapshotEffects) {
        (pausedUntil, effects.suspectsFiles) = (now + source.settings.retryInterval, true)
    }

    private mutating func dropCheckpoint(into effects: inout SnapshotEffects) {
        guard let kept = checkpoint else { return }
        assert(transfer == nil, "a checkpoint outlives its transfer")
        checkpoint = nil
        effects.tasks.append(.removal(of: kept.folder, source))
    }

    // MARK: a transfer

    /// Handles a member's answer to an offer or to chunks. Ignores answers to other transfers.
    mutating func receive(
        _ message: SnapshotMessage, from peer: NodeID, now: UInt64, into effects: inout SnapshotEffects
    ) {
        guard let transfer, transfer.number == message.transfer, transfer.peer == peer else { return }
        switch message.content {
        case .want(let files):
            guard self.transfer?.restart(with: files, now: now) == true else { return }
            sendChunks(now: now, into: &effects)
        case .received(let count):
            self.transfer?.acknowledge(count, now: now)
            sendChunks(now: now, into: &effects)
        case .finished(let index, let reason):
            if index == 0 {
                effects.problems.append(
                    (.snapshotFailed, "\(source.group): member \(peer) refused the snapshot: \(reason)"))
                if Self.wordsOfBadFiles.contains(where: reason.contains) { effects.suspectsFiles = true }
                pausedUntil = now + source.settings.retryInterval
            }
            end(index: index, now: now, into: &effects)
            if index == 0 { noteRefusal(now: now, into: &effects) } else { checkpoint?.refusedSince = nil }
        case .offer, .chunk:
            break
        }
    }

    /// Drops a checkpoint that a member keeps refusing, as a full disk does. Its links hold the space of deleted data,
    /// and a newer one may be small enough.
    private mutating func noteRefusal(now: UInt64, into effects: inout SnapshotEffects) {
        let since = checkpoint?.refusedSince ?? now
        checkpoint?.refusedSince = since
        if now >= since + Self.refusedIntervalsMax * source.settings.retryInterval { dropCheckpoint(into: &effects) }
    }

    /// Hands out chunks for reading, as far as window and rate allow.
    private mutating func sendChunks(now: UInt64, into effects: inout SnapshotEffects) {
        guard var transfer else { return }
        let settings = source.settings
        let elapsed = min(now - min(refilledAt, now), 1_000_000_000)
        let capacity = UInt64(settings.windowBytes)
        // Use Double: a high rate times nanoseconds overflows 64 bits.
        let earned = min(Double(settings.bytesPerSecond.value) * Double(elapsed) / 1e9, Double(capacity))
        budget = min(budget + UInt64(earned), capacity)
        refilledAt = now
        while budget >= UInt64(min(settings.chunkBytes, settings.windowBytes)), transfer.bytesUnderWay < capacity,
            allowedBytes > 0, let range = transfer.nextChunk(bytesMax: settings.chunkBytes)
        {
            budget -= min(budget, UInt64(range.count))
            allowedBytes -= range.count
            effects.tasks.append(read(range, of: transfer))
        }
        self.transfer = transfer
    }

    private func read(_ range: FileRange, of transfer: OutgoingSnapshot) -> SnapshotTask {
        let path = transfer.folder + "/" + transfer.manifest.files[Int(range.file)].name
        let (fileSystem, group) = (source.store.fileSystem, source.group)
        let (number, attempt, peer) = (transfer.number, transfer.attempt, transfer.peer)
        return SnapshotTask(
            group: group,
            sending: { send in
                do throws(SnapshotFailure) {
                    let message = try SnapshotFiles.chunk(
                        path, fileSystem, group: group, transfer: number, file: range.file, offset: range.offset,
                        count: range.count)
                    send(message, peer)
                    return SnapshotOutcome(content: .sent(transfer: number, attempt: attempt, .success(message.count)))
                } catch {
                    return SnapshotOutcome(content: .sent(transfer: number, attempt: attempt, .failure(error)))
                }
            })
    }

    /// A chunk was read and sent, or could not be.
    /// - Returns: the member and the bytes sent to it, for metrics.
    mutating func sent(
        transfer number: UInt64, attempt: Int, _ result: Result<Int, SnapshotFailure>, now: UInt64,
        into effects: inout SnapshotEffects
    ) -> (peer: NodeID, bytes: Int)? {
        let current = transfer?.number == number ? transfer : nil
        switch result {
        case .success(let count):
            source.counters.note(sentBytes: count)
            return current.map { ($0.peer, count) }
        case .failure(let failure):
            effects.problems.append(
                (.snapshotFailed, "\(source.group): a chunk of a snapshot can't be read: \(failure)"))
            if current?.attempt == attempt {
                end(index: 0, now: now, into: &effects)
                suspectFiles(now: now, into: &effects)
            }
            return nil
        }
    }

    /// Ends the transfer to a lost peer as failed.
    mutating func abandon(_ peer: NodeID, now: UInt64, into effects: inout SnapshotEffects) {
        if transfer?.peer == peer { end(index: 0, now: now, into: &effects) }
    }

    private mutating func end(index: LogIndex, now: UInt64, into effects: inout SnapshotEffects) {
        guard let transfer else { return }
        self.transfer = nil
        checkpoint?.usedAt = now
        if index > 0 { source.counters.noteSent() } else { source.counters.noteFailed() }
        effects.ended.append((transfer.peer, index))
    }
}

extension SnapshotTask {
    /// Removes a folder. A failure is reported and not retried.
    /// - Parameter files: those of its files that may be open. An open file keeps its space after it is removed.
    static func removal(of folder: String, _ source: SnapshotSource, closing files: IncomingFiles? = nil)
        -> SnapshotTask
    {
        let (fileSystem, group) = (source.store.fileSystem, source.group)
        return SnapshotTask(group: group) {
            files?.close()
            do throws(FileIOError) {
                try fileSystem.removeTree(folder)
                return SnapshotOutcome(content: .removed(nil))
            } catch {
                return SnapshotOutcome(
                    content: .removed(SnapshotFailure("\(folder) can't be removed and takes space: \(error)")))
            }
        }
    }
}
