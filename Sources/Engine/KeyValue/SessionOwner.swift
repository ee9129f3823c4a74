// Ties a session to the user who opened it. Client numbers are easy to guess. An attacker who writes in another user's
// session could read its answers, or make its next write succeed without being applied. So a client number encodes its
// owner, and front ends compare that with the caller. Numbers stay below 2^53 to be exact in JSON.

/// The owner of a session, in bits 37 to 52 of its client number.
package struct SessionOwner: Hashable, Sendable {
    private static let shift: UInt64 = 37

    /// Never 0.
    let tag: UInt16

    init?(tag: UInt16) {
        guard tag != 0 else { return nil }
        self.tag = tag
    }

    /// The owner for a user's id. Ids that differ by a multiple of 65,535 are the same owner.
    package init(userID: UInt64) { tag = UInt16(userID % UInt64(UInt16.max)) + 1 }

    /// Whether the session is this owner's, or was opened without an owner.
    package func mayUse(client: UInt64) -> Bool {
        let named = client >> Self.shift
        return named == 0 || named == UInt64(tag)
    }

    /// The client number of the session that this owner opens at a revision.
    func client(at revision: UInt64) -> UInt64 { UInt64(tag) << Self.shift | revision & (1 << Self.shift - 1) }
}
