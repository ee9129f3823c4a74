// Decides which streams of one connection may read from disk. A stream needs a slot for each read. The slot reserves
// the bytes, which count until the socket has them.
//
// Held bytes count apart by what they wait for, so that one kind of stream never blocks another:
//
//   small    a few records, as at the end of a partition
//   flowing  they fit the stream's window, and wait only for the socket
//   stuck    they exceed the stream's window, and stay until the client reads that stream
import Cluster
import NIOCore

/// Gives slots to one connection's readers. It takes no lock, and reads no clock.
struct ReadSchedule {
    /// The flow-control window of one stream: how much its client lets the server send.
    struct Window {
        /// The bytes that the stream has sent since its start.
        var sentBytes: Int = 0
        var openBytes: Int = 0
        var initialBytes: Int = 0
    }

    private enum Kind: Int, CaseIterable { case small, flowing, stuck }

    private enum Queue: Int, CaseIterable {
        case small, flowing, stuck
        /// The read would be stuck, and the client has probably stopped reading this stream: clients refill a window
        /// before they have read half of it.
        case paused
    }

    private struct Place {
        let queue: Queue
        let number: UInt64
        var bytes: Int
    }

    private struct Reader {
        var window: Window
        /// The bytes that were written in earlier slots, and the size of their last message.
        var writtenBytes: Int = 0
        var lastMessageBytes: Int = 0
        /// For the current slot: the reserved bytes, the bytes that the read has found, and the copies that nobody else
        /// counts.
        var slotBytes: Int = 0
        var foundBytes: Int = 0
        var copiedBytes: Int = 0
        /// A smaller slot is probably of no use, because a batch can't be divided.
        var neededBytes: Int = 0
        /// Set while it waits. It has no place while it waits for its own client.
        var wantedBytes: Int?
        var place: Place?

        var unsentBytes: Int { max(0, writtenBytes - window.sentBytes) }
        var freeBytes: Int { window.sentBytes + window.openBytes - max(writtenBytes, window.sentBytes) }
        /// A message stays in memory until its last byte has left.
        var queuedBytes: Int { unsentBytes > 0 ? max(unsentBytes, lastMessageBytes) : 0 }
        var heldBytes: Int { queuedBytes + slotBytes }

        func kind(withSlot bytes: Int) -> Kind {
            if queuedBytes + bytes <= MemoryBudget.smallBytesMax { return .small }
            return window.openBytes > 0 && writtenBytes + bytes <= window.sentBytes + window.openBytes
                ? .flowing : .stuck
        }
    }

    /// The bytes that the flowing streams may hold. The stuck ones may hold twice as much, and the small ones a half.
    let capacityBytes: Int
    /// While the node is short of memory, the streams of one kind read one after another.
    var isShortOfMemory: Bool = false
    /// The bytes in memory that neither the broker nor the connection's outboxes count.
    private(set) var uncountedBytes: Int = 0

    private var readers: [Int32: Reader] = [:]
    private var held: [(bytes: Int, readers: Int)] = Kind.allCases.map { _ in (0, 0) }
    /// An entry is stale unless its reader still has the place with that number.
    private var queues: [CircularBuffer<(id: Int32, number: UInt64)>] = Queue.allCases.map { _ in
        CircularBuffer(initialCapacity: 1)
    }
    private var newestPlace: UInt64 = 0
    /// Whether the queue of stuck reads has moved since the last tick.
    private var hasStuckQueueMoved: Bool = false

    init(capacityBytes: Int) { self.capacityBytes = capacityBytes }

    /// Whether a stream waits for the bytes that others hold.
    var hasWaiters: Bool { queues.contains { !$0.isEmpty } }

    /// Call it at each tick.
    /// - Returns: whether a stream whose client reads waits for streams whose windows are too small, and none such has
    ///   had a slot since the last tick. While they take turns, a paused stream blocks nobody.
    mutating func checkBlocked() -> Bool {
        !exchange(&hasStuckQueueMoved, with: false) && !queues[Queue.stuck.rawValue].isEmpty
    }

    // MARK: Events. Call ``nextSlot()`` after each, until it returns nil.

    mutating func add(_ id: Int32, window: Window) { readers[id] = Reader(window: window) }

    mutating func remove(_ id: Int32) {
        if let reader = readers.removeValue(forKey: id) { count(reader, times: -1) }
        guard readers.isEmpty else { return }
        assert(uncountedBytes == 0 && held.allSatisfy { $0 == (0, 0) }, "only readers hold bytes")
        self = ReadSchedule(capacityBytes: capacityBytes)
    }

    mutating func setWindow(_ window: Window, of id: Int32) { change(id) { $0.window = window } }

    /// Asks for a slot. A stream at its partition's end asks for no bytes, and so waits only for its own client.
    mutating func ask(for bytes: Int, by id: Int32) { change(id) { $0.wantedBytes = bytes } }

    /// Reports the bytes that the current slot holds.
    /// - Returns: false if there is no capacity for them. The stream must drop what it has read, and ask again.
    mutating func keep(_ bytes: Int, copiedBytes: Int, by id: Int32) -> Bool {
        guard let reader = readers[id] else { return true }
        let isKept = bytes <= reader.slotBytes || admits(bytes, for: reader, in: queue(for: bytes, of: reader))
        change(id) { reader in
            reader.foundBytes = max(reader.foundBytes, bytes)
            guard isKept else { return reader.neededBytes = bytes }
            (reader.slotBytes, reader.copiedBytes) = (max(reader.slotBytes, bytes), copiedBytes)
        }
        return isKept
    }

    mutating func endSlot(of id: Int32, writtenBytes: Int, lastMessageBytes: Int) {
        change(id) { reader in
            if reader.foundBytes > 0 { reader.neededBytes = min(reader.neededBytes, reader.foundBytes) }
            (reader.writtenBytes, reader.lastMessageBytes) = (writtenBytes, lastMessageBytes)
            (reader.slotBytes, reader.foundBytes, reader.copiedBytes, reader.wantedBytes) = (0, 0, 0, nil)
        }
    }

    /// Grants the next slot that fits; nil if none does.
    mutating func nextSlot() -> (id: Int32, bytes: Int)? {
        for index in queues.indices {
            while let (id, number) = queues[index].first {
                guard let reader = readers[id], let place = reader.place, place.number == number else {
                    queues[index].removeFirst()
                    continue
                }
                guard admits(place.bytes, for: reader, in: place.queue) else { break }
                change(id) { ($0.slotBytes, $0.wantedBytes) = (place.bytes, nil) }
                if place.queue == .stuck { hasStuckQueueMoved = true }
                return (id, place.bytes)
            }
        }
        return nil
    }

    // MARK: Rules

    private func queue(for bytes: Int, of reader: Reader) -> Queue {
        switch reader.kind(withSlot: bytes) {
        case .small: .small
        case .flowing: .flowing
        case .stuck: reader.freeBytes < reader.window.initialBytes / 4 ? .paused : .stuck
        }
    }

    /// One read of any size is always admitted. So is a second stuck one, or one large batch could block all others.
    private func admits(_ bytes: Int, for reader: Reader, in queue: Queue) -> Bool {
        guard bytes > 0 else { return true }
        let kind = reader.kind(withSlot: bytes)
        var others = held[kind.rawValue]
        if reader.heldBytes > 0, reader.kind(withSlot: reader.slotBytes) == kind {
            others = (others.bytes - reader.heldBytes, others.readers - 1)
        }
        let (total, capacity) = (others.bytes + reader.queuedBytes + bytes, isShortOfMemory ? 0 : capacityBytes)
        return switch queue {
        case .small: others.readers == 0 || total <= capacityBytes / 2
        case .flowing: others.readers == 0 || total <= capacity
        case .stuck: others.readers <= 1 || total <= 2 * capacity
        case .paused: others.readers == 0 || total <= capacity / 2
        }
    }

    /// The slot that a reader waits for; nil while it waits for its own client.
    private func plan(for reader: Reader) -> (queue: Queue, bytes: Int)? {
        guard let wanted = reader.wantedBytes, reader.freeBytes > 0, reader.unsentBytes < ServiceCall.unsentBytesMax
        else { return nil }
        let bytes = wanted == 0 ? 0 : max(wanted, reader.neededBytes)
        let whole = queue(for: bytes, of: reader)
        guard whole == .stuck || whole == .paused, bytes > 0 else { return (bytes == 0 ? .flowing : whole, bytes) }
        if reader.neededBytes > reader.freeBytes { return (whole, bytes) }
        if queues[whole.rawValue].isEmpty, admits(bytes, for: reader, in: whole) { return (whole, bytes) }
        // A read that fits the window can't get stuck.
        return (queue(for: reader.freeBytes, of: reader), reader.freeBytes)
    }

    private mutating func change(_ id: Int32, _ body: (inout Reader) -> Void) {
        guard var reader = readers[id] else { return }
        count(reader, times: -1)
        body(&reader)
        count(reader, times: 1)
        reader.place = plan(for: reader).map { place(id, of: reader, in: $0.queue, bytes: $0.bytes) }
        readers[id] = reader
    }

    /// A reader keeps its place while its queue stays the same. A slot without bytes passes all others.
    private mutating func place(_ id: Int32, of reader: Reader, in queue: Queue, bytes: Int) -> Place {
        if let old = reader.place, old.queue == queue { return Place(queue: queue, number: old.number, bytes: bytes) }
        let index = queue.rawValue
        if queues[index].count > 2 * readers.count {
            queues[index] = CircularBuffer(queues[index].filter { readers[$0.id]?.place?.number == $0.number })
        }
        newestPlace += 1
        if bytes == 0 { queues[index].prepend((id, newestPlace)) } else { queues[index].append((id, newestPlace)) }
        return Place(queue: queue, number: newestPlace, bytes: bytes)
    }

    private mutating func count(_ reader: Reader, times sign: Int) {
        uncountedBytes += sign * (reader.copiedBytes + reader.queuedBytes - reader.unsentBytes)
        guard reader.heldBytes > 0 else { return }
        let index = reader.kind(withSlot: reader.slotBytes).rawValue
        held[index] = (held[index].bytes + sign * reader.heldBytes, held[index].readers + sign)
    }
}
