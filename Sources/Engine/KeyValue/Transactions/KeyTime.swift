// The Unix time at which commands on keys run. While no majority agrees on it, it must end no key.

/// Both times are in milliseconds since 1970.
struct KeyTime {
    /// The time of an entry that has none. No deadline passes by it.
    static let unstamped: KeyTime = KeyTime(.min)

    /// A time to live counts from this time.
    let now: Int64
    /// Deadlines are judged by this time.
    let expiry: Int64

    init(_ now: Int64, holdsExpiry: Bool = false) { (self.now, expiry) = (now, holdsExpiry ? 0 : now) }
}
