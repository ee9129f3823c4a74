// Writes administrative changes and refused attempts as JSON lines, on a thread of its own. A request never waits for
// it. Anybody can cause refusals, so they must never push out a change: they have their own bound in the queue, and
// once they would fill more than half of the file they go to `<file>.refused`. Only changes rotate the file.
import Base
import Foundation
package import Logging
package import ServerConfig
import ServiceLifecycle
import Synchronization
package import Telemetry

/// The audit log of one node. As a service it writes until the node stops.
package final class AuditLog: Service {
    /// The size at which the file is rotated.
    static let fileBytesMax = 16 << 20
    /// Older files that are kept. Of `<file>.refused` one is kept.
    static let generationsMax = 4
    /// The most changes that may wait for the thread, and as many refusals. Further events are dropped; a line of the
    /// log and `strata_audit_dropped_total` count them.
    static let waitingMax = 2048
    /// Refusals of one address that are recorded in a second; 30 times as many may come at once. The rest are dropped.
    static let refusalsPerSecond: UInt64 = 20

    private struct Queue {
        var events: [(event: AuditEvent, isChange: Bool)] = []
        var changes = 0
        /// Events that were left out and not yet reported in the log.
        var leftOut = 0
        var hosts = RateTable(perSecond: refusalsPerSecond, burstSeconds: 30)
        var warnings = LineWindow()
    }

    private let file: AuditFile
    private let overflow: AuditFile
    private let logger: Logger?
    private let queue = Mutex(Queue())
    private let wakeup = Wakeup()
    private let isStopped = Atomic(false)
    private let written = Counter()
    private let lostChanges = Counter()
    private let lostRefusals = Counter()

    /// Makes the file if it does not exist.
    package init(path: String, bytesMax: Int = fileBytesMax, logger: Logger? = nil) throws(ServerError) {
        let file = AuditFile(path: path, bytesMax: bytesMax, generations: Self.generationsMax)
        let code = file.append([], isDurable: false)
        // A node with a full disk still starts, and serves reads.
        guard code == 0 || code == ENOSPC else {
            throw .configuration(
                "the audit log \(path) can't be written: \(String(cString: strerror(code))); give another --audit-file")
        }
        self.file = file
        self.logger = logger
        overflow = AuditFile(path: path + ".refused", bytesMax: bytesMax, generations: 1)
    }

    /// Queues an administrative change, which is synced when it is written.
    package func record(change event: AuditEvent) {
        queue.withLock { queue in
            guard queue.changes < Self.waitingMax else {
                queue.leftOut += 1
                return lostChanges.increment()
            }
            queue.changes += 1
            queue.events.append((event, true))
        }
        wakeup.wake()
    }

    /// Queues a refused attempt, unless there are too many.
    package func record(refusal event: AuditEvent, from host: String) {
        let now = MonotonicClock.now()
        let isQueued = queue.withLock { queue in
            guard queue.events.count - queue.changes < Self.waitingMax, !queue.hosts.isFull(host, now: now) else {
                queue.leftOut += 1
                return false
            }
            queue.hosts.add(1, to: host, now: now)
            queue.events.append((event, false))
            return true
        }
        if isQueued { wakeup.wake() } else { lostRefusals.increment() }
    }

    package func run() async {
        let (ended, end) = AsyncStream<Void>.makeStream()
        WorkerThread(name: "strata-audit") { [self] in
            while !isStopped.load(ordering: .acquiring) {
                flush()
                wakeup.sleep(nanoseconds: Wakeup.nanosecondsMax)
            }
            flush()
            end.finish()
        }
        try? await gracefulShutdown()
        isStopped.store(true, ordering: .releasing)
        wakeup.wake()
        // The deadline of the node's shutdown cancels this wait.
        for await _ in ended {}
    }

    /// Writes what is queued. It blocks, and one thread at a time may call it.
    package func flush() {
        var (events, leftOut) = queue.withLock { queue in
            defer { (queue.events, queue.changes, queue.leftOut) = ([], 0, 0) }
            return (queue.events, queue.leftOut)
        }
        if leftOut > 0 {
            let note = AuditEvent(nil, user: nil, action: "audit", resource: "", "dropped", detail: "\(leftOut) events")
            events.append((note, false))
        }
        guard !events.isEmpty else { return }
        let capacity = file.bytesMax / 2 - file.byteCount
        var (kept, spilled) = (Batch(), Batch())
        for (event, isChange) in events {
            let line = event.line
            if isChange || kept.bytes.count + line.count <= capacity {
                kept.add(line, isChange: isChange)
            } else {
                spilled.add(line, isChange: false)
            }
        }
        append(kept, to: file)
        append(spilled, to: overflow)
    }

    private struct Batch {
        var bytes: [UInt8] = []
        var changes: UInt64 = 0
        var refusals: UInt64 = 0

        mutating func add(_ line: [UInt8], isChange: Bool) {
            bytes += line
            if isChange { changes += 1 } else { refusals += 1 }
        }
    }

    private func append(_ batch: Batch, to file: AuditFile) {
        guard !batch.bytes.isEmpty else { return }
        let code = file.append(batch.bytes, isDurable: batch.changes > 0)
        guard code != 0 else { return written.increment(by: batch.changes + batch.refusals) }
        lostChanges.increment(by: batch.changes)
        lostRefusals.increment(by: batch.refusals)
        guard queue.withLock({ $0.warnings.admit(now: MonotonicClock.now()) }) != nil else { return }
        logger?.error(
            "the audit log can't be written and loses events; check its disk",
            metadata: ["file": "\(file.path)", "why": "\(String(cString: strerror(code)))"])
    }

    /// Adds the log's metrics.
    package func write(to text: inout PrometheusText) {
        text.family("strata_audit_events_total", .counter, "Lines written to the audit log.")
        text.sample("strata_audit_events_total", [], Double(written.value))
        text.family("strata_audit_dropped_total", .counter, "Events that are missing from the audit log.")
        text.sample("strata_audit_dropped_total", [("kind", "change")], Double(lostChanges.value))
        text.sample("strata_audit_dropped_total", [("kind", "refusal")], Double(lostRefusals.value))
    }
}
