// Commands of one group that wait to be proposed, and for how long. They are delayed for four reasons: to group them
// into one log write (linger), to slow writers down while the store's compaction is behind (throttle), because the
// state machine can't judge the first of them yet or the logs' memory is full (postpone), and for a ``Reservation``.
// Only proposals wait; ticks, messages and reads never do.

struct ProposalQueue {
    /// The longest throttle delay, in nanoseconds; a fifth of the default request timeout.
    static let throttleMax: UInt64 = 1_000_000_000
    /// The longest linger time, in nanoseconds, even with a slow disk or a distant member.
    static let lingerMax: UInt64 = 500_000
    /// New proposals linger while at least this many commands wait for a quorum.
    static let lingerCommands = 16

    /// How long postponed or throttled proposals wait before the state machine is asked again, in nanoseconds.
    static let postponement: UInt64 = 1_000_000

    private var waiting: [Proposal] = []
    private var throttledUntil: UInt64 = 0
    private var postponedUntil: UInt64 = 0
    /// 0 when proposals do not linger.
    private var lingersUntil: UInt64 = 0
    private var reserved: (number: UInt64, until: UInt64)?

    var isEmpty: Bool { waiting.isEmpty }
    var count: Int { waiting.count }
    var commandCount: Int { waiting.commandCount }
    /// The size of the oldest proposal.
    var firstBytes: Int { waiting.isEmpty ? 0 : waiting[0].payload.count }
    /// When the oldest proposal times out.
    var firstDeadline: UInt64 { waiting.isEmpty ? .max : waiting[0].deadline }

    mutating func append(_ proposal: consuming Proposal) { waiting.append(proposal) }

    /// Adds proposals that are older than all that wait.
    mutating func putInFront(_ proposals: [Proposal]) { waiting.insert(contentsOf: proposals, at: 0) }

    mutating func releaseCapacity() { if waiting.isEmpty { waiting = [] } }

    mutating func drain() -> [Proposal] { exchange(&waiting, with: []) }

    /// Moves the first proposal, and those after it that stay within `bytes`, into an empty list.
    mutating func drain(upTo bytes: Int = .max, into due: inout [Proposal]) {
        assert(due.isEmpty, "no proposal enters the queue by the swap")
        var (count, sum) = (0, 0)
        while count < waiting.count {
            sum += waiting[count].payload.count
            if sum > bytes, count > 0 { break }
            count += 1
        }
        if count == waiting.count { return swap(&waiting, &due) }
        due.append(contentsOf: waiting[..<count])
        waiting.removeFirst(count)
    }

    /// Takes out the proposals for which `isOut` is true.
    mutating func drain(where isOut: (Proposal) -> Bool) -> [Proposal] {
        guard waiting.contains(where: isOut) else { return [] }
        defer { waiting.removeAll(where: isOut) }
        return waiting.filter(isOut)
    }

    /// Takes out the proposals whose time is over.
    mutating func drainExpired(now: UInt64) -> [Proposal] { drain { $0.deadline <= now } }

    // MARK: delays

    /// When the delay that is in force ends; may lie in the past.
    var releaseTime: UInt64 { max(lingersUntil, postponedUntil, reserved?.until ?? 0) }

    /// The first proposal is tried again in a moment.
    mutating func postpone(now: UInt64) { postponedUntil = now + Self.postponement }

    /// Extends the throttle by the store's delay.
    mutating func throttle(by nanoseconds: UInt64, now: UInt64) {
        throttledUntil = min(max(throttledUntil, now) + nanoseconds, now + Self.throttleMax)
    }

    /// Lets throttled proposals wait for the next part of their delay.
    /// - Returns: the nanoseconds that this adds to their wait.
    mutating func awaitThrottle(now: UInt64) -> UInt64 {
        let start = max(postponedUntil, now)
        postponedUntil = max(start, min(throttledUntil, now + Self.postponement))
        return postponedUntil - start
    }

    mutating func endThrottle() { throttledUntil = 0 }

    func isThrottled(now: UInt64) -> Bool { throttledUntil > now }

    /// Whether proposals should linger to share a log write.
    /// - Parameter isBusy: a log write is in progress, or many commands wait for a quorum.
    mutating func lingers(now: UInt64, isBusy: Bool) -> Bool {
        if isBusy, lingersUntil == 0 { lingersUntil = now + Self.lingerMax }
        if isBusy, now < lingersUntil { return true }
        lingersUntil = 0
        return false
    }

    /// Whether the proposals must wait for the end of a reservation. Once the proposal that ends it has arrived, that
    /// one goes first.
    mutating func awaitsReservation(now: UInt64, of machine: (any StateMachine)?) -> Bool {
        guard let (number, until) = reserved, let machine else { return false }
        let end = drain { machine.reservation(in: $0.payload) == .end(number) }
        guard !end.isEmpty || until <= now else { return true }
        putInFront(end)
        reserved = nil
        return false
    }

    /// Begins the first reservation that the drained proposals ask for, and returns whether there is one. It goes last,
    /// and the other reservations go back, so that no write waits for more than one.
    mutating func beginReservation(in due: inout [Proposal], now: UInt64, of machine: (any StateMachine)?) -> Bool {
        guard let machine else { return false }
        func number(_ payload: [UInt8]) -> UInt64? {
            if case .begin(let number)? = machine.reservation(in: payload) { number } else { nil }
        }
        guard let place = due.indices.first(where: { number(due[$0].payload) != nil }),
            let first = number(due[place].payload)
        else { return false }
        assert(reserved == nil, "reservations never overlap")
        let beginnings = due.filter { number($0.payload) != nil }
        due = due.filter { number($0.payload) == nil } + beginnings.prefix(1)
        putInFront(Array(beginnings.dropFirst()))
        reserved = (first, now + Reservation.nanosecondsMax)
        return true
    }

    /// Whether proposals have lingered, and have nothing left to wait for.
    func hasLingered(isBusy: Bool) -> Bool { lingersUntil > 0 && !waiting.isEmpty && !isBusy }
}
