// Holds the current super version and frees old ones by epoch-based reclamation (Fraser, "Practical lock-freedom",
// 2004). Each active reader stores its epoch in a slot of its own, because a shared reference count would dominate the
// cost of point reads. A super version must never be freed while a slot holds an epoch from before its replacement.
internal import CEngine
internal import Synchronization

struct SuperVersions: ~Copyable, @unchecked Sendable {
    // @unchecked: raw memory of atomics, and a mutex around everything else.

    /// The number of concurrent readers that get a slot. Further readers take the mutex and a counted reference.
    static let slotCount = 64
    /// Two cache lines: processors fetch them in pairs.
    private static let slotBytes = 128

    /// Byte offsets inside `memory`; the slots follow.
    private enum Field {
        static let current = 0
        /// Counts replacements, from 1.
        static let epoch = 8
        static let slots = 128
    }

    /// A replaced super version and the last epoch in which a reader may have taken it.
    private struct Retired: @unchecked Sendable {
        // @unchecked: a reference that this struct owns.
        let view: Unmanaged<SuperVersion>
        let epoch: UInt64
    }

    private let memory: UnsafeMutableRawPointer
    private let retired = Mutex<[Retired]>([])

    init(_ view: SuperVersion) {
        let bytes = Field.slots + Self.slotCount * Self.slotBytes
        memory = .allocate(byteCount: bytes, alignment: Self.slotBytes)
        memory.initializeMemory(as: UInt8.self, repeating: 0, count: bytes)
        epoch.pointee.store(1, ordering: .relaxed)
        current.pointee.store(Self.word(of: view), ordering: .releasing)
    }

    deinit {
        // Readers hold the store, so none is left.
        retired.withLock { retired in
            for old in retired { old.view.release() }
            retired = []
        }
        Self.view(of: current.pointee.load(ordering: .acquiring)).release()
        memory.deallocate()
    }

    /// A reader between `enter()` and `leave(_:)`.
    struct Reader {
        /// Nil: there was no free slot, and the super version is retained.
        fileprivate let slot: UnsafeMutablePointer<Atomic<UInt64>>?
        fileprivate let view: Unmanaged<SuperVersion>

        /// Reads from the super version without counting a reference.
        @inline(__always)
        func borrow<Value>(_ body: (SuperVersion) throws(StorageError) -> Value) throws(StorageError) -> Value {
            // The slot keeps the super version alive. The closure may only throw untyped errors, hence the detour.
            let outcome = view._withUnsafeGuaranteedRef { (view) -> Result<Value, StorageError> in
                do throws(StorageError) { return .success(try body(view)) } catch { return .failure(error) }
            }
            return try outcome.get()
        }
    }

    /// Must be followed by ``leave(_:)`` on the same thread, soon: memory and files of old super versions wait for it.
    @inline(__always)  // the first instructions of every point read
    func enter() -> Reader {
        let slot = slot(Int(strata_thread_number()))
        let now = epoch.pointee.load(ordering: .acquiring)
        // Both accesses are sequentially consistent: either `reclaim()` sees this slot's epoch, or this load sees the
        // new super version.
        guard
            slot.pointee.compareExchange(expected: 0, desired: now, ordering: .sequentiallyConsistent).exchanged
        else { return enterElsewhere() }
        return Reader(slot: slot, view: Self.view(of: current.pointee.load(ordering: .sequentiallyConsistent)))
    }

    @inline(__always)
    func leave(_ reader: Reader) {
        guard let slot = reader.slot else { return Self.release(reader) }
        slot.pointee.store(0, ordering: .releasing)
    }

    @inline(never)  // seldom, and keeps the reference count out of the point read's code
    private static func release(_ reader: Reader) {
        reader.view.release()
    }

    /// The slow path: another thread, or an outer read of this thread, occupies the slot.
    @inline(never)
    private func enterElsewhere() -> Reader {
        let first = Int(strata_thread_number())
        for step in 1..<Self.slotCount {
            let slot = slot(first &+ step)
            let now = epoch.pointee.load(ordering: .acquiring)
            if slot.pointee.compareExchange(expected: 0, desired: now, ordering: .sequentiallyConsistent).exchanged {
                return Reader(
                    slot: slot, view: Self.view(of: current.pointee.load(ordering: .sequentiallyConsistent)))
            }
        }
        return retired.withLock { _ in
            Reader(slot: nil, view: Self.view(of: current.pointee.load(ordering: .acquiring)).retain())
        }
    }

    /// A counted reference, for long reads.
    func retained() -> SuperVersion {
        let reader = enter()
        defer { leave(reader) }
        return reader.view.takeUnretainedValue()
    }

    /// Puts another super version in place of the current one. Calls exclude each other.
    func replace(_ change: (SuperVersion) -> SuperVersion) {
        retired.withLock { retired in
            let old = Self.view(of: current.pointee.load(ordering: .acquiring))
            let next = change(old.takeUnretainedValue())
            current.pointee.store(Self.word(of: next), ordering: .sequentiallyConsistent)
            let last = epoch.pointee.load(ordering: .relaxed)
            epoch.pointee.store(last + 1, ordering: .sequentiallyConsistent)
            retired.append(Retired(view: old, epoch: last))
        }
    }

    /// Frees the replaced super versions that no reader can still use. Maintenance calls it, because it may free whole
    /// memtables and close files.
    func reclaim() {
        let free = retired.withLock { retired -> [Retired] in
            guard !retired.isEmpty else { return [] }
            let oldest = oldestReader
            let free = retired.filter { $0.epoch < oldest }
            retired.removeAll { $0.epoch < oldest }
            return free
        }
        for old in free { old.view.release() }
    }

    /// Replaced super versions that are still there.
    var retiredCount: Int { retired.withLock { $0.count } }

    /// The lowest epoch of an active reader; `UInt64.max` if there is none.
    private var oldestReader: UInt64 {
        var oldest = UInt64.max
        for number in 0..<Self.slotCount {
            let entered = slot(number).pointee.load(ordering: .sequentiallyConsistent)
            if entered != 0 { oldest = min(oldest, entered) }
        }
        return oldest
    }

    @inline(__always)
    private var current: UnsafeMutablePointer<Atomic<UInt>> {
        (memory + Field.current).assumingMemoryBound(to: Atomic<UInt>.self)
    }

    @inline(__always)
    private var epoch: UnsafeMutablePointer<Atomic<UInt64>> {
        (memory + Field.epoch).assumingMemoryBound(to: Atomic<UInt64>.self)
    }

    /// Numbers wrap around.
    @inline(__always)
    private func slot(_ number: Int) -> UnsafeMutablePointer<Atomic<UInt64>> {
        (memory + Field.slots + (number & (Self.slotCount &- 1)) &* Self.slotBytes)
            .assumingMemoryBound(to: Atomic<UInt64>.self)
    }

    /// Takes a reference.
    private static func word(of view: SuperVersion) -> UInt {
        UInt(bitPattern: Unmanaged.passRetained(view).toOpaque())
    }

    @inline(__always)
    private static func view(of word: UInt) -> Unmanaged<SuperVersion> {
        // Never 0: there is a super version from init to deinit.
        Unmanaged.fromOpaque(UnsafeRawPointer(bitPattern: word).unsafelyUnwrapped)
    }
}
