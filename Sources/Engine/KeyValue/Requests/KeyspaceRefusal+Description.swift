// The message that a client gets when its request or watch is refused.

extension KeyspaceRefusal: CustomStringConvertible {
    package var description: String {
        switch self {
        case .compacted(let oldestRevision):
            "the revision is no longer kept; the oldest is \(oldestRevision): read the keys again and continue "
                + "from there"
        case .futureRevision:
            "the store has not reached this revision; ask for an earlier one, or for none to get the newest"
        case .historyIsOff:
            "this needs the history of keys, which is off; start the nodes with --history on"
        case .needsOrder:
            "the hash log keeps neither the order nor the history of keys; name single keys, or use the LSM engine"
        case .leaseNotFound:
            "the lease does not exist or has ended; grant a new one"
        case .leaseExists:
            "a lease with this id exists; choose another id, or 0 to be given one"
        case .leaseNotPermitted:
            "the lease has keys that this user may not write; revoke it as a user who may, or let it run out"
        case .keyNotFound:
            "the key does not exist, so it has no value or lease to keep; give both"
        case .stepFailed(let number, _):
            "the transaction changed nothing, because its step \(number) failed"
        case .invalid(let reason), .tooLarge(let reason), .exhausted(let reason):
            reason
        }
    }
}
