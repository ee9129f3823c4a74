// The neighbours of the last inserted node on every level. The next key is often close, so its search starts there. The
// splice also holds the random state for node heights, and the reserved nodes. Only one thread may use it at a time.

/// A view of one writer's splice in raw memory.
///
/// On every level `previous` precedes the last inserted node or is that node, and `next` follows it. The two are linked
/// to each other, and neighbours of a higher level lie no nearer than those of a lower one.
struct SkipListSplice {
    static let bytes = 128
    private static let randomField = 0
    private static let previousField = 8
    private static let nextField = previousField + SkipList.heightMax * 4
    private static let creditField = nextField + SkipList.heightMax * 4
    private static let reservedField = creditField + 4

    private let memory: UnsafeMutableRawPointer

    @inline(__always)  // a pointer with names; all below are single loads and stores of the insert's inner loops
    init(_ memory: UnsafeMutableRawPointer) { self.memory = memory }

    func reset(head: SkipListNode, seed: UInt64) {
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: Self.bytes)
        memory.storeBytes(of: seed | 1, toByteOffset: Self.randomField, as: UInt64.self)
        for level in 0..<SkipList.heightMax { set(level, previous: head, next: 0) }
    }

    @inline(__always)
    func set(_ level: Int, previous: SkipListNode, next: SkipListNode) {
        memory.storeBytes(of: previous, toByteOffset: Self.previousField &+ level &<< 2, as: UInt32.self)
        memory.storeBytes(of: next, toByteOffset: Self.nextField &+ level &<< 2, as: UInt32.self)
    }

    @inline(__always)
    func previous(_ level: Int) -> SkipListNode {
        memory.load(fromByteOffset: Self.previousField &+ level &<< 2, as: UInt32.self)
    }

    @inline(__always)
    func next(_ level: Int) -> SkipListNode {
        memory.load(fromByteOffset: Self.nextField &+ level &<< 2, as: UInt32.self)
    }

    /// The number of distant keys still tolerated before searches start at the top instead of at the splice.
    @inline(__always)
    var credit: UInt32 {
        get { memory.load(fromByteOffset: Self.creditField, as: UInt32.self) }
        nonmutating set { memory.storeBytes(of: newValue, toByteOffset: Self.creditField, as: UInt32.self) }
    }

    /// The first node that was reserved and not yet inserted, or 0.
    @inline(__always)
    var reserved: SkipListNode {
        get { memory.load(fromByteOffset: Self.reservedField, as: UInt32.self) }
        nonmutating set { memory.storeBytes(of: newValue, toByteOffset: Self.reservedField, as: UInt32.self) }
    }

    /// The random state for the heights of the next nodes.
    @inline(__always)
    var random: UInt64 {
        get { memory.load(fromByteOffset: Self.randomField, as: UInt64.self) }
        nonmutating set { memory.storeBytes(of: newValue, toByteOffset: Self.randomField, as: UInt64.self) }
    }

    @inline(__always)
    func randomHeight() -> Int { Self.nextHeight(&random) }

    /// A further version of a key loses one level. Only a node of one level is linked without a search, so this makes
    /// 15 of 16 overwrites cheap. In return, a search passes up to four times as many versions on the lowest level.
    @inline(__always)
    static func height(_ drawn: Int, isOverwrite: Bool) -> Int { isOverwrite ? Swift.max(1, drawn &- 1) : drawn }

    /// 1 with probability 3/4, each further level a quarter of the one before (xorshift64*).
    @inline(__always)
    static func nextHeight(_ word: inout UInt64) -> Int {
        word ^= word &>> 12
        word ^= word &<< 25
        word ^= word &>> 27
        let bits = (word &* 0x2545_f491_4f6c_dd1d) &>> 32
        return Swift.min(1 &+ bits.trailingZeroBitCount &>> 1, SkipList.heightMax)
    }
}
