// Locks and elections are queues of keys. Each waiter puts the key NAME/LEASE, with the lease in hexadecimal, and the
// key with the oldest creation holds the lock or leads. These are the keys of etcd's own recipes, so a caller of the
// services and a client that follows the recipe exclude each other.
import Base
import FrontEndKit
import GRPCCore
import KeyValue

/// The steps of the services `Lock` and `Election` for one name.
struct KeyQueue {
    private let prefix: [UInt8]
    private let steps: CallSteps

    init(name: [UInt8], steps: CallSteps) { (prefix, self.steps) = (name + [UInt8(ascii: "/")], steps) }

    private func query(_ content: RangeQuery.Content) -> RangeQuery {
        var oldest = RangeQuery(.prefix(prefix), limit: 1, content: content)
        oldest.sortTarget = .createRevision
        return oldest
    }

    // MARK: Lock and Campaign

    /// Runs when a key is the first of its queue, with the store's revision.
    typealias AtFront = (_ own: KeyRecord, _ revision: UInt64) -> Void

    /// Joins the queue and waits. A call that ends before its key is first leaves the queue.
    /// - Parameter expired: the failure if the key is deleted before it is first, as it is when its lease ends.
    func join(lease: Int64, value: [UInt8], expired: RPCError, then atFront: @escaping AtFront) {
        guard lease != 0 else {
            // If the lease is granted twice, the unused one runs out.
            return steps.perform(.grantLease(id: 0, seconds: EtcdLimits.ownLeaseSeconds), isIdempotent: true) {
                answer in
                guard case .lease(let granted) = answer.outcome else { return steps.fail(expired) }
                join(lease: granted.id, value: value, expired: expired, then: atFront)
            }
        }
        let key = prefix + String(lease, radix: 16).utf8
        // A key that exists keeps its place. It is written anyway, which cancels the undo of an earlier call.
        let entry = KeyTransaction(then: [
            .put(KeyPut(key: key, value: value, lease: lease)), .range(RangeQuery(.key(key), content: .keys)),
            .range(query(.keys)),
        ])
        steps.perform(.transaction(entry), isIdempotent: true, undo: Self.departure) { answer in
            guard let own = answer.page(ofStep: 1).records.first else { return steps.fail(expired) }
            if answer.page(ofStep: 2).records.first?.key == own.key { return atFront(own, answer.revision) }
            wait(as: own, expired: expired, then: atFront)
        }
    }

    /// Takes a key out of the queue, unless its lease was first in the queue before the call or has asked again since.
    private static func departure(after entry: KeyspaceAnswer) -> KeyTransaction? {
        guard let own = entry.page(ofStep: 1).records.first else { return nil }
        if own.version > 1, entry.page(ofStep: 2).records.first?.key == own.key { return nil }
        return KeyTransaction(
            if: [KeyComparison(.key(own.key), .equal, .modRevision(own.modRevision))], then: [.delete(.key(own.key))])
    }

    /// Watches only the key just ahead, so that a release wakes one waiter.
    private func wait(as own: KeyRecord, expired: RPCError, then atFront: @escaping AtFront) {
        var ahead = query(.keys)
        ahead.isDescending = true
        ahead.createRevisions = 0...(max(own.createRevision, 1) - 1)
        let isQueued = KeyComparison(.key(own.key), .equal, .createRevision(own.createRevision))
        steps.perform(.transaction(KeyTransaction(if: [isQueued], then: [.range(ahead)]))) { answer in
            guard answer.hasSucceeded else { return steps.fail(expired) }
            // A caller who may no longer delete its key could never release the lock.
            do throws(AccessRefusal) {
                _ = try steps.caller.permitted(.only(.delete(.key(own.key))))
            } catch {
                return steps.fail(EtcdError.status(of: error))
            }
            guard let other = answer.page(ofStep: 0).records.first else { return atFront(own, answer.revision) }
            steps.watch(
                [.key(other.key), .key(own.key)], after: answer.revision, until: { $0.kind == .delete },
                then: { wait(as: own, expired: expired, then: atFront) })
        }
    }

    // MARK: Leader and Observe

    func answerWithFirst() {
        steps.perform(.only(.range(query(.records)))) { answer in
            guard let first = answer.page(ofStep: 0).records.first else { return steps.fail(EtcdError.nobodyElected) }
            steps.answer(revision: answer.revision) { $0.write(2, record: first) }
        }
    }

    /// Sends the first record, and each later one, until the client leaves.
    /// - Parameter sent: the record that the client has, without its value.
    func observe(sent: KeyRecord? = nil) {
        steps.perform(.only(.range(query(.records)))) { answer in
            if let first = answer.page(ofStep: 0).records.first {
                return follow(first, at: answer.revision, sent: sent)
            }
            var newcomer: KeyRecord?
            steps.watch([.prefix(prefix)], after: answer.revision) { event in
                if event.kind == .put { newcomer = event.record }
                return newcomer != nil
            } then: {
                if let newcomer { follow(newcomer, at: newcomer.modRevision, sent: nil) } else { observe() }
            }
        }
    }

    private func follow(_ first: KeyRecord, at revision: UInt64, sent: KeyRecord?) {
        var last = KeyRecord(key: first.key, modRevision: first.modRevision)
        if last != sent { steps.send(revision: revision) { $0.write(2, record: first) } }
        steps.watch([.key(first.key)], after: revision) { event in
            guard event.kind == .put else { return true }
            last.modRevision = event.record.modRevision
            steps.send(revision: last.modRevision) { $0.write(2, record: event.record) }
            return false
        } then: {
            observe(sent: last)
        }
    }
}
