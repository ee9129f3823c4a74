// The sorted structure behind a memtable: keys, versions and values in nodes that are linked by 32-bit places. With the
// arena allocator the nodes lie in one arena; with the others each is an allocation of its own (see `NodePlacement`).
// One thread inserts; any number read at the same time without a lock. It must never change a byte of a node after
// publishing it, links excepted, and never free one before the whole list goes: readers rely on both.
//
// A node, by the distance from its address, all fields in native order:
//
//     -4(h-1) ..    u32 next[h-1 ... 1]
//      0            u32 next[0]
//      4            u32 key length << 8 | height
//      8            u64 trailer = sequence << 8 | kind
//     16            u32 value length
//     20            u32 previous node at level 0
//     24            key, zero-padded to 8 bytes and at least 16; then the value
//
// Order: key ascending as unsigned bytes, then trailer descending, so that a key's newest version comes first.
public import Memory
internal import Synchronization

/// A node's place in its list; 0 is no node. Valid as long as the list.
public typealias SkipListNode = UInt32

/// A sorted list of versions: expected O(log n) insert and search, branching 4 (Pugh, "Skip Lists", CACM 1990).
public struct SkipList: ~Copyable, @unchecked Sendable {
    // @unchecked: one writer by contract, see `insert`; everything a reader touches is published by a release store to
    // a link.

    /// Levels; enough for 4^12 = 16.8 M nodes at full speed.
    static let heightMax = 12
    /// Newest sequence that fits a trailer.
    public static let sequenceMax: UInt64 = 1 << 56 - 1

    /// Holds the list's state, and the nodes unless there is a `heap`.
    let arena: Arena
    /// Same as `arena.base`; kept here so that the hot loops load one word.
    let base: UnsafeMutableRawPointer
    /// Holds the nodes under jemalloc and the system's allocator.
    let heap: EntryHeap?
    let state: UnsafeMutableRawPointer
    let head: SkipListNode

    /// Makes an empty list.
    /// - Parameters:
    ///   - capacity: the bytes that entries may need in all; see ``bytesNeeded(keyBytes:valueBytes:)``.
    ///   - source: the arena allocator reserves the capacity at once. The others allocate each entry by itself.
    ///   - seed: seeds the node heights; the same seed and inserts give the same list.
    public init(capacity: Int, source: PageSource, seed: UInt64) throws(MemoryError) {
        try self.init(capacity: capacity, source: source, seed: seed, spare: nil)
    }

    init(capacity: Int, source: PageSource, seed: UInt64, spare: SpareRegion?) throws(MemoryError) {
        let capacity = Swift.max(capacity, Self.overheadBytes)
        let arenaBytes = source.kind == .arena ? capacity : Self.overheadBytes
        let arena = try Arena(capacity: arenaBytes, source: source, spare: spare)
        let stateOffset = arena.allocate(bytes: StateField.bytes)
        precondition(stateOffset != 0, "a skip list's arena holds its state")
        let heap = try EntryHeap(capacity: capacity - arena.usedBytes, source: source)
        let head = try Self.makeHead(arena, heap, allocator: source.kind)
        base = arena.base
        state = arena.address(of: stateOffset)
        self.head = head
        self.heap = heap
        self.arena = arena
        state.initializeMemory(as: UInt8.self, repeating: 0, count: StateField.bytes)
        height.pointee.store(1, ordering: .relaxed)
        splice.reset(head: head, seed: seed)
    }

    /// Returns the node in front of all others: it has every level, and no key. Destroys `heap` if it throws.
    private static func makeHead(
        _ arena: borrowing Arena, _ heap: EntryHeap?, allocator: AllocatorKind
    ) throws(MemoryError) -> SkipListNode {
        let size = NodeSize(levels: heightMax, keyBytes: 0, valueBytes: 0)
        let head: SkipListNode
        if let heap {
            head = heap.allocate(bytes: size.bytes, offset: size.linkBytes)
            guard head != 0 else {
                heap.destroy()
                throw MemoryError(bytes: size.bytes, allocator: allocator)
            }
        } else {
            let start = arena.allocate(bytes: size.bytes)
            precondition(start != 0, "a skip list's arena holds its head")
            head = start + UInt32(size.linkBytes / Arena.unitBytes)
        }
        let address = if let heap { heap.address(of: head) } else { arena.address(of: head) }
        (address - size.linkBytes).initializeMemory(as: UInt8.self, repeating: 0, count: size.bytes)
        NodeFields(address).setSizes(levels: heightMax, keyBytes: 0, valueBytes: 0)
        return head
    }

    deinit {
        if let heap {
            freeChain(from: splice.reserved, heap)
            freeChain(from: head, heap)
            heap.destroy()
        }
    }

    /// The number of entries, counting every version.
    public var count: Int {
        Int(atomicWord(at: StateField.count).pointee.load(ordering: .relaxed))
    }

    /// Whether the list has no entries.
    public var isEmpty: Bool { count == 0 }

    /// Bytes in use, including the list's own overhead and the allocator's rounding.
    public var usedBytes: Int { arena.usedBytes + (heap?.usedBytes ?? 0) }

    /// The capacity minus ``usedBytes``, or 0. Entries that need this many bytes in all fit.
    ///
    /// More may fit under jemalloc and the system's allocator, because their rounding never makes an insert fail.
    public var freeBytes: Int { if let heap { heap.freeBytes } else { arena.freeBytes } }

    /// An upper bound on the bytes of an empty list.
    public static let overheadBytes = 512

    /// Returns an upper bound on the capacity that one insert needs.
    public static func bytesNeeded(keyBytes: Int, valueBytes: Int) -> Int {
        NodeField.key + Swift.max(16, keyBytes + 7) + valueBytes + 7 + heightMax * 4
    }
}

/// Byte offsets inside a node. See the picture at the top.
enum NodeField {
    static let meta = 4
    static let trailer = 8
    static let valueLength = 16
    static let previous = 20
    static let key = 24
}

/// The fields of the node at an address. Single loads and stores: see "Field access" below.
struct NodeFields {
    private let address: UnsafeMutableRawPointer

    @inline(__always)
    init(_ address: UnsafeMutableRawPointer) { self.address = address }

    @inline(__always)
    var levels: Int { Int(address.load(fromByteOffset: NodeField.meta, as: UInt32.self) & 0xff) }

    @inline(__always)
    var keyBytes: Int { Int(address.load(fromByteOffset: NodeField.meta, as: UInt32.self) >> 8) }

    @inline(__always)
    var valueBytes: Int { Int(address.load(fromByteOffset: NodeField.valueLength, as: UInt32.self)) }

    @inline(__always)
    var trailer: UInt64 { address.load(fromByteOffset: NodeField.trailer, as: UInt64.self) }

    @inline(__always)
    var sequence: UInt64 { trailer >> 8 }

    @inline(__always)
    var kind: OperationKind { trailer & 0xff == 0 ? .delete : .put }

    @inline(__always)
    var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: address + NodeField.key, count: keyBytes) }

    @inline(__always)
    var value: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: address + NodeField.key + SkipList.paddedKeyBytes(keyBytes), count: valueBytes)
    }

    /// True when the node holds this very key, whatever the version.
    @inline(__always)
    func holds(_ key: UnsafeRawBufferPointer) -> Bool {
        keyBytes == key.count && equal(address + NodeField.key, key)
    }

    @inline(__always)
    func setSizes(levels: Int, keyBytes: Int, valueBytes: Int) {
        let meta = UInt32(truncatingIfNeeded: keyBytes) &<< 8 | UInt32(truncatingIfNeeded: levels)
        address.storeBytes(of: meta, toByteOffset: NodeField.meta, as: UInt32.self)
        address.storeBytes(
            of: UInt32(truncatingIfNeeded: valueBytes), toByteOffset: NodeField.valueLength, as: UInt32.self)
    }
}

/// Byte offsets inside the list's own state, which lives in the arena so that inserting needs no exclusive access. What
/// every search reads has a cache line of its own.
enum StateField {
    static let height = 0
    static let count = 64
    static let last = 72
    static let splice = 128
    static let bytes = splice + SkipListSplice.bytes
}

// Field access. All of these are single loads and stores inside the hot loops: @inline(__always) keeps them so when the
// optimiser counts the loops as too large.
extension SkipList {
    @inline(__always)
    func address(_ node: SkipListNode, _ placement: some NodePlacement) -> UnsafeMutableRawPointer {
        placement.address(node, in: self)
    }

    @inline(__always)
    func fields(_ node: SkipListNode, _ placement: some NodePlacement) -> NodeFields {
        NodeFields(address(node, placement))
    }

    /// Chooses the placement for one node. A loop over nodes chooses before it starts.
    @inline(__always)
    func fields(_ node: SkipListNode) -> NodeFields {
        if let heap { fields(node, heap) } else { fields(node, InArena()) }
    }

    @inline(__always)
    func link(_ node: SkipListNode, _ level: Int, _ placement: some NodePlacement) -> UnsafeMutablePointer<
        Atomic<UInt32>
    > {
        (address(node, placement) - level &<< 2).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    @inline(__always)
    func next(_ node: SkipListNode, _ level: Int, _ placement: some NodePlacement) -> SkipListNode {
        link(node, level, placement).pointee.load(ordering: .acquiring)
    }

    @inline(__always)
    func back(_ node: SkipListNode, _ placement: some NodePlacement) -> UnsafeMutablePointer<Atomic<UInt32>> {
        (address(node, placement) + NodeField.previous).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    @inline(__always)
    var height: UnsafeMutablePointer<Atomic<UInt32>> {
        (state + StateField.height).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    /// The node with the greatest key, or 0.
    @inline(__always)
    var last: UnsafeMutablePointer<Atomic<UInt32>> {
        (state + StateField.last).assumingMemoryBound(to: Atomic<UInt32>.self)
    }

    @inline(__always)
    func atomicWord(at field: Int) -> UnsafeMutablePointer<Atomic<UInt64>> {
        (state + field).assumingMemoryBound(to: Atomic<UInt64>.self)
    }

    /// Only the writer may use it.
    @inline(__always)
    var splice: SkipListSplice { SkipListSplice(state + StateField.splice) }
}

// Access to a node's content.
extension SkipList {
    /// The key of a node. Valid as long as the list.
    public func key(of node: SkipListNode) -> UnsafeRawBufferPointer { fields(node).key }

    /// The value of a node, empty for a delete. Valid as long as the list.
    public func value(of node: SkipListNode) -> UnsafeRawBufferPointer { fields(node).value }

    /// Returns a node's trailer: `sequence << 8 | kind`.
    public func trailer(of node: SkipListNode) -> UInt64 { fields(node).trailer }

    /// Returns the sequence of a node's operation.
    public func sequence(of node: SkipListNode) -> UInt64 { fields(node).sequence }

    /// Returns whether a node is a put or a delete.
    public func kind(of node: SkipListNode) -> OperationKind { fields(node).kind }

    @inline(__always)
    static func paddedKeyBytes(_ count: Int) -> Int {
        Swift.max(16, (count &+ 7) & ~7)
    }
}
