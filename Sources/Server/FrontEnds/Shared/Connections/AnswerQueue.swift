// Keeps the answers of one connection in the order of its requests, whatever the order in which they are ready.
// Everything is inlinable, because each request passes here and the front ends are other modules.
public import NIOCore

/// The requests that have started and whose answers have not left, oldest first. They are numbered from 0.
@usableFromInline
package struct AnswerQueue<Request, Answer> {
    @usableFromInline
    struct Place {
        @usableFromInline var request: Request
        @usableFromInline var answer: Answer?
        /// The size of the request, or of the answer once there is one.
        @usableFromInline var bytes: Int

        @inlinable
        init(_ request: Request, bytes: Int) { (self.request, self.answer, self.bytes) = (request, nil, bytes) }
    }

    @usableFromInline var places: CircularBuffer<Place> = CircularBuffer()
    /// The number of the oldest request, or of the next one if there is none.
    @usableFromInline package var oldest: UInt64 = 0
    /// The requests that have no answer yet, and their bytes.
    @usableFromInline package var openCount: Int = 0
    @usableFromInline package var openBytes: Int = 0
    /// The bytes of the answers that wait for an earlier one.
    @usableFromInline package var heldBytes: Int = 0

    @inlinable package init() {}

    @inlinable package var count: Int { places.count }
    @inlinable package var next: UInt64 { oldest + UInt64(places.count) }

    /// Frees the queue's storage after a long pipeline has ended.
    @inlinable
    package mutating func releaseCapacity() {
        if places.isEmpty { places = CircularBuffer() }
    }

    /// Reserves the place of a request's answer, and returns its number.
    @inlinable
    package mutating func expect(_ request: Request, bytes: Int) -> UInt64 {
        places.append(Place(request, bytes: bytes))
        openCount += 1
        openBytes += bytes
        return next - 1
    }

    /// The request of this number; nil if it has an answer already.
    @inlinable
    package func openRequest(_ number: UInt64) -> Request? {
        guard number >= oldest else { return nil }
        let place = places[offset: Int(number - oldest)]
        return if case .none = place.answer { place.request } else { nil }
    }

    /// Keeps the answer to an open request until it is due.
    @inlinable
    package mutating func hold(_ answer: Answer, bytes: Int, for number: UInt64) {
        assert(openRequest(number) != nil, "a request has one answer")
        openCount -= 1
        heldBytes += bytes
        openBytes -= places.modify(places.index(places.startIndex, offsetBy: Int(number - oldest))) { place in
            place.answer = answer
            return exchange(&place.bytes, with: bytes)
        }
    }

    /// Removes the oldest request, which is open, because the caller has written its answer. If the queue is empty, it
    /// counts a request that was answered without entering the queue.
    @inlinable
    package mutating func skipOldest() {
        assert(places.first?.answer == nil, "a held answer would be lost")
        oldest += 1
        guard !places.isEmpty else { return }
        openCount -= 1
        openBytes -= places.removeFirst().bytes
    }

    /// Removes the oldest request if it has its answer.
    @inlinable
    package mutating func popDue() -> Answer? {
        guard openCount < places.count, let answer = places.modify(places.startIndex, { $0.answer.take() }) else {
            return nil
        }
        oldest += 1
        heldBytes -= places.removeFirst().bytes
        assert(openCount < places.count || heldBytes == 0, "only held answers count as held bytes")
        return answer
    }
}
