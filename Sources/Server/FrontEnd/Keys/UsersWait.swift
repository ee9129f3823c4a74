// Requests of one event loop that wait until the node's users are up to date; see ``UsersLease``. They go on in the
// order of their arrival. A confirmation must never count for a request that arrived after it was asked for.

/// Bounded by ``OpenRequests/requestsMax``. Each confirmation has a deadline.
final class UsersWait {
    private struct Waiter {
        let request: OpenRequest
        let ended: () -> Void
        let proceed: () -> Void
    }

    private let open: OpenRequests
    /// Those for whom a confirmation is under way.
    private var asked: [Waiter] = []
    private var later: [Waiter] = []

    init(_ open: OpenRequests) { self.open = open }

    var isEmpty: Bool { asked.isEmpty && later.isEmpty }

    /// Calls `proceed` when the users are up to date, or refuses the request. `ended` runs in both cases.
    func enqueue(_ request: OpenRequest, ended: @escaping () -> Void = {}, proceed: @escaping () -> Void) {
        later.append(Waiter(request: request, ended: ended, proceed: proceed))
        ask()
    }

    private func ask() {
        guard asked.isEmpty, let caller = later.first?.request.request.caller else { return }
        swap(&asked, &later)
        caller.whenConfirmed(open.mailbox.callback { [self] (refusal: AccessRefusal?) in release(refusal) })
    }

    private func release(_ refusal: AccessRefusal?) {
        for waiter in asked {
            waiter.ended()
            if let refusal { open.answer(waiter.request, with: .refused(refusal)) } else { waiter.proceed() }
        }
        asked = []
        ask()
    }
}
