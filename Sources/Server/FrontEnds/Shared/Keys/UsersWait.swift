// Requests of one event loop that wait until the node's users are up to date; see ``UsersLease``. They go on in the
// order of their arrival. A confirmation must never count for a request that arrived after it was asked for.
import Base
import Cluster

/// A bounded queue. Each confirmation has a deadline.
final class UsersWait {
    /// The most bytes of keys and values that may wait. A further request is refused as unavailable.
    static let bytesMax = 64 * 1024 * 1024

    private struct Waiter {
        let open: OpenRequest
        let bytes: Int
        let proceed: () -> Void
    }

    private let open: OpenRequests
    /// The requests whose confirmation is under way. Those that arrive meanwhile wait in `later` for the next one.
    private var asked: [Waiter] = []
    private var later: [Waiter] = []
    private var bytes = 0

    init(_ open: OpenRequests) { self.open = open }

    var isEmpty: Bool { asked.isEmpty && later.isEmpty }

    func hasCapacity(for count: Int) -> Bool { bytes + count <= Self.bytesMax }

    /// Calls `proceed` when the users are up to date, or answers the request: nothing is done for it then.
    /// - Parameter count: the bytes that `proceed` holds.
    func enqueue(_ request: OpenRequest, bytes count: Int, proceed: @escaping () -> Void) {
        guard hasCapacity(for: count) else {
            return open.answer(request, with: .failed(.noRoom(.tooManyUnconfirmed)))
        }
        bytes += count
        later.append(Waiter(open: request, bytes: count, proceed: proceed))
        ask()
    }

    private func ask() {
        guard asked.isEmpty, let caller = later.first?.open.request.caller else { return }
        swap(&asked, &later)
        caller.whenConfirmed(open.mailbox.callback { [self] (refusal: AccessRefusal?) in release(refusal) })
    }

    private func release(_ refusal: AccessRefusal?) {
        // A failure holds for later requests too, so that none waits for two.
        if refusal != nil { asked += exchange(&later, with: []) }
        let now = open.now()
        for (place, waiter) in asked.enumerated() {
            bytes -= waiter.bytes
            if let refusal {
                // The first refusal is counted already.
                if place > 0 { _ = waiter.open.request.caller.refuse(refusal, "authenticate", "") }
                open.answer(waiter.open, with: .refused(refusal))
            } else if waiter.open.deadline <= now {
                open.answer(waiter.open, with: .failed(PendingRequests.Kind.read.timeout))
            } else {
                waiter.proceed()
            }
        }
        asked = []
        assert(bytes == later.reduce(0) { $0 + $1.bytes }, "only waiting requests hold bytes")
        ask()
    }
}
