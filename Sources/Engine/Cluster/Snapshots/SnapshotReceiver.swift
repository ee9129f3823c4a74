// The member's side of a snapshot transfer: collects and checks the files. If the core accepts the snapshot, the log
// writer replaces the log and the state with it. Nothing is applied or acknowledged until that is durable.
import FileIO
import Raft
import SegmentedLog

struct SnapshotReceiver {
    private let source: SnapshotSource
    private var incoming: IncomingSnapshot?
    /// The files of the newest transfer. Kept after it is abandoned, because chunk writes may still be running.
    private var files: IncomingFiles?
    /// The time since which received files have been unused; 0 if an earlier run of the node may have left some.
    private var leftoversSince: UInt64?

    init(source: SnapshotSource) {
        self.source = source
        leftoversSince = source.store.mayHaveLeftovers ? 0 : nil
    }

    var isReceiving: Bool { incoming != nil }
    /// Bytes that have not come yet; nil when nothing comes in.
    var remainingBytes: UInt64? { incoming?.remainingBytes }
    /// Whether no transfer is running and no leftover files remain.
    var isIdle: Bool { incoming == nil && leftoversSince == nil }
    /// A received snapshot is taking the place of log and state.
    var isInstalling: Bool { incoming?.phase == .installing }

    // MARK: messages of the sender

    /// - Parameters:
    ///   - committed: this node's commit index.
    ///   - capacity: bytes that the disk has for files.
    mutating func offered(
        _ manifest: SnapshotManifest, term: Term, transfer: UInt64, from peer: NodeID, committed: LogIndex,
        capacity: UInt64, now: UInt64, into effects: inout SnapshotEffects
    ) {
        // Checking a large store looks like a standstill to the leader. Its next offer must not undo that work.
        if let known = incoming, known.phase == .verifying, (known.peer, known.term) == (peer, term),
            known.manifest == manifest
        {
            incoming?.transfer = transfer
        }
        if let incoming {
            if incoming.transfer == transfer, incoming.peer == peer {
                self.incoming?.hear(now: now)
                if incoming.phase == .receiving, !incoming.waitsForDisk {
                    ask(into: &effects)
                } else {
                    say(.received(incoming.received), transfer, peer, into: &effects)
                }
                return
            }
            if isInstalling { return }
            if incoming.waitsForDisk {
                // A leader keeps its log for a transfer, but not for a member that refuses.
                self.incoming?.hear(now: now)
                let reason = "its disk is still busy with an earlier snapshot"
                return say(.finished(index: 0, reason: reason), transfer, peer, into: &effects)
            }
        }
        guard manifest.format == source.store.format else {
            let reason = "this node keeps its state as \(source.store.format), the snapshot is \(manifest.format)"
            return say(.finished(index: 0, reason: reason), transfer, peer, into: &effects)
        }
        guard manifest.point.index > committed else {
            return say(.finished(index: manifest.point.index, reason: ""), transfer, peer, into: &effects)
        }
        let files = IncomingFiles(
            folder: source.store.incomingFolder, fileSystem: source.store.fileSystem, manifest: manifest,
            settings: source.settings, capacity: capacity)
        incoming = IncomingSnapshot(
            peer: peer, transfer: transfer, term: term, manifest: manifest, files: files, lastHeard: now)
        leftoversSince = nil
        let earlier = self.files
        self.files = files
        effects.tasks.append(
            SnapshotTask(group: source.group) {
                earlier?.close()
                do throws(SnapshotFailure) {
                    return SnapshotOutcome(content: .prepared(files, .success(try files.prepare())))
                } catch {
                    return SnapshotOutcome(content: .prepared(files, .failure(error)))
                }
            })
    }

    private mutating func ask(into effects: inout SnapshotEffects) {
        guard let incoming, let wanted = self.incoming?.askAgain() else { return }
        say(.want(wanted), incoming.transfer, incoming.peer, into: &effects)
    }

    private func say(
        _ content: SnapshotMessage.Content, _ transfer: UInt64, _ peer: NodeID, into effects: inout SnapshotEffects
    ) {
        effects.messages.append(
            (peer, SnapshotMessage(group: source.group, transfer: transfer, content: content)))
    }

    mutating func receive(
        _ chunk: SnapshotChunk, transfer: UInt64, from peer: NodeID, now: UInt64, into effects: inout SnapshotEffects
    ) {
        guard let files = incoming?.files, incoming?.transfer == transfer, incoming?.peer == peer,
            incoming?.phase == .receiving, let (verdict, mustAsk) = incoming?.accept(chunk, now: now)
        else { return }
        if mustAsk { ask(into: &effects) }
        guard verdict == .expected else { return }
        effects.tasks.append(
            SnapshotTask(group: source.group, isIndependent: true) {
                do throws(SnapshotFailure) {
                    return SnapshotOutcome(content: .written(files, .success(try files.write(chunk))))
                } catch {
                    return SnapshotOutcome(content: .written(files, .failure(error)))
                }
            })
    }

    // MARK: outcomes of tasks

    mutating func prepared(
        _ files: IncomingFiles, _ result: Result<[UInt64], SnapshotFailure>, now: UInt64,
        into effects: inout SnapshotEffects
    ) {
        guard incoming?.files === files else { return }
        switch result {
        case .failure(let failure): fail(failure.description, now: now, into: &effects)
        case .success(let sizes):
            if incoming?.beginReceiving(having: sizes, now: now) == true {
                ask(into: &effects)
            } else {
                verify(into: &effects)
            }
        }
    }

    mutating func written(
        _ files: IncomingFiles, _ result: Result<Int, SnapshotFailure>, now: UInt64, into effects: inout SnapshotEffects
    ) {
        guard incoming?.files === files else { return }
        switch result {
        case .failure(let failure): fail(failure.description, now: now, into: &effects)
        case .success(let count):
            source.counters.note(receivedBytes: count)
            let isLast = incoming?.written(count) == true
            if let incoming { say(.received(incoming.received), incoming.transfer, incoming.peer, into: &effects) }
            if isLast { verify(into: &effects) }
        }
    }

    private mutating func verify(into effects: inout SnapshotEffects) {
        guard let incoming else { return }
        self.incoming?.enter(.verifying)
        let (files, manifest, store) = (incoming.files, incoming.manifest, source.store)
        effects.tasks.append(
            SnapshotTask(group: source.group) {
                do throws(SnapshotFailure) {
                    try files.verify()
                    // The checksums prove only that the files match the sender's, not that they are valid.
                    try store.check(manifest)
                    return SnapshotOutcome(content: .verified(files, nil))
                } catch {
                    return SnapshotOutcome(content: .verified(files, error))
                }
            })
    }

    /// Handles the result of verifying the files.
    /// - Returns: the snapshot message for the core, which decides whether to install it.
    mutating func verified(
        _ files: IncomingFiles, _ failure: SnapshotFailure?, by own: NodeID, now: UInt64,
        into effects: inout SnapshotEffects
    ) -> (message: Message, configuration: Configuration)? {
        guard let incoming, incoming.files === files else { return nil }
        if let failure {
            fail(failure.description, now: now, into: &effects)
            return nil
        }
        var message = Message(.snapshot, from: incoming.peer, to: own, term: incoming.term)
        message.index = incoming.manifest.point.index
        message.logTerm = incoming.manifest.point.term
        return (message, incoming.manifest.membership.configuration)
    }

    // MARK: installation

    /// Returns the installation for the log writer, after the core accepted the snapshot.
    mutating func beginInstalling(_ point: SnapshotPoint) -> (install: SnapshotInstall, nextOffset: UInt64) {
        guard let incoming, incoming.manifest.point == point else {
            preconditionFailure("the core asks only for the snapshot that it was just given")
        }
        self.incoming?.enter(.installing)
        return (SnapshotInstall(store: source.store, manifest: incoming.manifest), incoming.manifest.nextOffset)
    }

    /// Ends a transfer whose snapshot the core did not accept.
    mutating func decline(committed: LogIndex, now: UInt64, into effects: inout SnapshotEffects) {
        guard let incoming else { return }
        let isKnown = committed >= incoming.manifest.point.index
        self.incoming = nil
        leftoversSince = now
        say(
            .finished(
                index: isKnown ? incoming.manifest.point.index : 0, reason: "the receiver does not need this snapshot"),
            incoming.transfer, incoming.peer, into: &effects)
    }

    /// Ends the transfer once the installation is durable, and returns the snapshot's membership.
    mutating func finishInstalling(into effects: inout SnapshotEffects) -> GroupMembership? {
        guard let incoming else { return nil }
        self.incoming = nil
        // All chunks are written, so release the buffers.
        files = nil
        source.counters.noteReceived()
        say(
            .finished(index: incoming.manifest.point.index, reason: ""), incoming.transfer, incoming.peer,
            into: &effects)
        return incoming.manifest.membership
    }

    // MARK: failures and timeouts

    private mutating func fail(_ reason: String, now: UInt64, into effects: inout SnapshotEffects) {
        guard let incoming else { return }
        effects.problems.append((.snapshotFailed, "\(source.group): a snapshot can't be received: \(reason)"))
        giveUp(now: now)
        say(.finished(index: 0, reason: reason), incoming.transfer, incoming.peer, into: &effects)
    }

    /// Ends a failed transfer. Its files stay, so that the next one can resume.
    private mutating func giveUp(now: UInt64) {
        incoming = nil
        leftoversSince = now
        source.counters.noteFailed()
    }

    /// Called periodically: gives up on a silent sender, and removes files that nobody has used for a while.
    mutating func tick(now: UInt64, into effects: inout SnapshotEffects) {
        assert(incoming == nil || leftoversSince == nil, "the files of a running transfer are no leftovers")
        if let incoming, incoming.phase == .receiving, now >= incoming.lastHeard + 2 * source.settings.timeout {
            effects.problems.append(
                (.snapshotFailed, "\(source.group): member \(incoming.peer) timed out while sending a snapshot"))
            giveUp(now: now)
        }
        guard let since = leftoversSince, incoming == nil else { return }
        if since == 0 {
            leftoversSince = now
        } else if now >= since + source.settings.checkpointLifetime {
            leftoversSince = nil
            effects.tasks.append(.removal(of: source.store.incomingFolder, source, closing: files.take()))
        }
    }

    /// Gives up a transfer from a lost peer, unless the installation has begun.
    mutating func abandon(_ peer: NodeID, now: UInt64) {
        if incoming?.peer == peer, !isInstalling { giveUp(now: now) }
    }
}
