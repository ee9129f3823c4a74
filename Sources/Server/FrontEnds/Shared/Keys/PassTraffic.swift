// Decides whether an event loop finishes its log write before it reads its sockets again. See
// Docs/Decisions/0031-a-loop-waits-for-a-short-write.md.

/// Watches the requests of each pass. A pass is *plain* if no read has come since the last one, and its connections
/// write one key at a time. With reads or pipelines the loop has work to do during the write.
struct PassTraffic {
    /// With fewer connections, a wait saves fewer wake-ups than its timer costs.
    private static var writersMin: Int { 4 }
    /// After a pass with many connections, this many smaller passes wait too. Once a loop stops waiting its passes stay
    /// small, because each request wakes it.
    private static var smallPassesMax: Int { 7 }
    /// A loop that may sync does so for any number of connections after this many plain passes in a row. A mixed load
    /// has shorter rows by chance, and its reads must not wait.
    private static var plainPassesMin: Int { 16 }

    /// Whether the loop may write and sync the log itself.
    let maySync: Bool
    private var waitsLeft: Int = 0
    private var plainPasses: Int = 0
    private var writeCount: Int = 0
    private var writerCount: Int = 0
    private var lastWriter: ObjectIdentifier?
    private var hasReads: Bool = false

    init(maySync: Bool) { self.maySync = maySync }

    mutating func noteRead() { hasReads = true }

    mutating func noteWrite(of client: ObjectIdentifier) {
        writeCount += 1
        if exchange(&lastWriter, with: client) != client { writerCount += 1 }
    }

    /// Ends a pass with writes, and returns whether the loop should finish their log write.
    mutating func endPass() -> Bool {
        let isPlain = !hasReads && writeCount < 2 * writerCount
        let waits = !isPlain ? 0 : writerCount >= Self.writersMin ? 1 + Self.smallPassesMax : waitsLeft
        (writeCount, writerCount, lastWriter, hasReads) = (0, 0, nil, false)
        waitsLeft = max(0, waits - 1)
        plainPasses = isPlain ? plainPasses + 1 : 0
        return waits > 0 || maySync && plainPasses >= Self.plainPassesMin
    }
}
