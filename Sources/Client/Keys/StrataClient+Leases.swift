// Leases: granting, renewing, describing and revoking them.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol

/// A lease. When it ends, the keys that were written with its id are deleted.
public struct KeyLease: Hashable, Sendable {
    /// The lease's number in the cluster.
    public var id: Int64
    /// How long the lease lasts after its grant or a renewal.
    public var timeToLive: Duration
}

/// The state of a lease.
public struct KeyLeaseDetails: Hashable, Sendable {
    /// The lease.
    public var lease: KeyLease
    /// The time until it ends unless it is renewed, in whole seconds.
    public var remaining: Duration
    /// Its keys that the user may read; empty unless they were asked for.
    public var keys: [[UInt8]]
}

extension StrataClient {
    /// Creates a lease. `timeToLive` is rounded up to whole seconds.
    ///
    /// ``withLease(timeToLive:_:)`` also renews and revokes it.
    public func grantLease(timeToLive: Duration) async throws -> KeyLease {
        guard timeToLive > .zero, timeToLive <= .seconds(9_000_000_000) else {
            throw ClientError(.invalid, "a lease's time to live must be above 0 and at most 9,000,000,000 seconds")
        }
        var request = Etcdserverpb_LeaseGrantRequest()
        request.ttl = timeToLive.components.seconds + (timeToLive.components.attoseconds > 0 ? 1 : 0)
        let response: Etcdserverpb_LeaseGrantResponse = try await write(
            Etcdserverpb_Lease.Method.LeaseGrant.descriptor, request)
        return KeyLease(id: response.id, timeToLive: .seconds(response.ttl))
    }

    /// Starts the lease's time to live again.
    /// - Throws: ``ClientError/Reason/leaseEnded`` if there is no such lease.
    public func renewLease(_ id: Int64) async throws {
        try await renewLease(id, until: newDeadline)
    }

    /// Ends a lease and deletes its keys. It succeeds if the lease has ended already.
    public func revokeLease(_ id: Int64) async throws {
        var request = Etcdserverpb_LeaseRevokeRequest()
        request.id = id
        do {
            let _: Etcdserverpb_LeaseRevokeResponse = try await write(
                Etcdserverpb_Lease.Method.LeaseRevoke.descriptor, request)
        } catch let error as ClientError where error.reason == .leaseEnded {}
    }

    /// Describes a lease; nil if it does not exist or has ended.
    public func describeLease(_ id: Int64, withKeys: Bool = false) async throws -> KeyLeaseDetails? {
        var request = Etcdserverpb_LeaseTimeToLiveRequest()
        request.id = id
        request.keys = withKeys
        let response: Etcdserverpb_LeaseTimeToLiveResponse = try await ask(
            Etcdserverpb_Lease.Method.LeaseTimeToLive.descriptor, request)
        guard response.ttl >= 0 else { return nil }
        return KeyLeaseDetails(
            lease: KeyLease(id: id, timeToLive: .seconds(response.grantedTtl)), remaining: .seconds(response.ttl),
            keys: response.keys.map { Array($0) })
    }

    func renewLease(_ id: Int64, until deadline: ClientClock.Instant) async throws {
        var request = Etcdserverpb_LeaseKeepAliveRequest()
        request.id = id
        let response: Etcdserverpb_LeaseKeepAliveResponse = try await ask(
            Etcdserverpb_Lease.Method.LeaseKeepAlive.descriptor, request, until: deadline)
        guard response.ttl > 0 else { throw ClientError.leaseNotFound }
    }
}
