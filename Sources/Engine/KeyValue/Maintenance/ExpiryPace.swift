// How fast expired keys are deleted. Each round is one proposal, and other writes wait behind it. So while clients
// write, rounds are small and far apart; but they never delete fewer keys than clients give deadlines to.

/// Chooses the size of the rounds of expiry and the rest between them. Times are in nanoseconds.
struct ExpiryPace {
    /// The keys that one round deletes while clients write, plus as many as the clients have given deadlines to. Rounds
    /// are small because other writes wait behind them.
    static let busyKeys: Int = 64
    /// Clients count as writing for this long after their last write.
    static let busyTime: UInt64 = 1_000_000_000
    /// While clients write, the rest after a round is this many times its length, up to ``restMax``.
    static let restFactor: UInt64 = 2
    static let restMax: UInt64 = 50_000_000

    private var busyUntil: UInt64 = 0
    private var clientWrites: UInt64 = 0
    private var deadlines: UInt64 = 0
    /// The deadlines written since nothing was due, less the keys of the rounds since.
    private var owed: UInt64 = 0

    /// The most keys for the next round.
    func keys(now: UInt64) -> Int {
        now < busyUntil
            ? Self.busyKeys + Int(min(owed, UInt64(KeyMaintenance.keysMax - Self.busyKeys))) : KeyMaintenance.keysMax
    }

    /// The time to leave to clients after a round.
    func rest(afterRoundOf length: UInt64, now: UInt64) -> UInt64 {
        now < busyUntil && owed < KeyMaintenance.keysMax
            ? min(min(length, Self.restMax) * Self.restFactor, Self.restMax) : 0
    }

    /// Takes the counters of clients' writes and of the deadlines among them.
    mutating func observe(clientWrites: UInt64, deadlines: UInt64, now: UInt64) {
        if clientWrites != self.clientWrites { busyUntil = now + Self.busyTime }
        owed += deadlines - min(deadlines, self.deadlines)
        (self.clientWrites, self.deadlines) = (clientWrites, deadlines)
    }

    /// Notes a round. `isLast` says that it takes all keys that are due, which may be none.
    mutating func noteRound(keys: Int, isLast: Bool) {
        owed = isLast ? 0 : owed - min(owed, UInt64(keys))
    }
}
