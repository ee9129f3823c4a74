// The timers of an event loop, earliest first. Most timers are cancelled, so that takes no search.
import NIOCore

/// A binary heap of deadlines. Timers with the same deadline leave in the order of their arrival.
struct TimerQueue<Task> {
    typealias ID = UInt64

    private struct Place: Comparable {
        let deadline: NIODeadline
        let id: ID

        static func < (left: Place, right: Place) -> Bool { (left.deadline, left.id) < (right.deadline, right.id) }
    }

    /// A cancelled timer keeps its place until it comes first, or until such places are the greater half.
    private var heap: [Place] = []
    private var tasks: [ID: Task] = [:]
    private var lastID: ID = 0

    /// The earliest deadline.
    private(set) var next: NIODeadline = .distantFuture

    /// The places in the heap, with those of cancelled timers.
    var placeCount: Int { heap.count }

    mutating func add(_ task: Task, at deadline: NIODeadline) -> ID {
        lastID += 1
        tasks[lastID] = task
        heap.append(Place(deadline: deadline, id: lastID))
        var child = heap.count - 1
        while child > 0, heap[child] < heap[(child - 1) / 2] {
            heap.swapAt(child, (child - 1) / 2)
            child = (child - 1) / 2
        }
        next = heap[0].deadline
        return lastID
    }

    /// Returns nil if the timer has left already.
    mutating func remove(_ id: ID) -> Task? {
        guard let task = tasks.removeValue(forKey: id) else { return nil }
        // A sorted array is a heap.
        if heap.count > 2 * tasks.count + 64 { heap = heap.filter { tasks[$0.id] != nil }.sorted() }
        while let first = heap.first, tasks[first.id] == nil { removeFirstPlace() }
        next = heap.first?.deadline ?? .distantFuture
        return task
    }

    mutating func removeFirst(dueAt now: NIODeadline) -> Task? {
        guard let first = heap.first, first.deadline <= now else { return nil }
        return remove(first.id)
    }

    private mutating func removeFirstPlace() {
        heap.swapAt(0, heap.count - 1)
        heap.removeLast()
        var (parent, child) = (0, 1)
        while child < heap.count {
            if child + 1 < heap.count, heap[child + 1] < heap[child] { child += 1 }
            guard heap[child] < heap[parent] else { return }
            heap.swapAt(parent, child)
            (parent, child) = (child, 2 * child + 1)
        }
    }
}
