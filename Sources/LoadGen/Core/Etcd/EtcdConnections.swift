// The gRPC connections of a load on etcd's API, all on the calling thread, with the TLS and the credentials of
// `ClusterAccess.current`. A connection that breaks ends the load.
import Base
import Foundation
import StrataClient
import StrataProtocol
import SwiftProtobuf

/// Carries calls, and tells the time in nanoseconds. Tests put a store in its place.
protocol EtcdChannel: AnyObject {
    func now() -> UInt64
    /// Queues a call. Its answers come back with `tag`.
    func call(_ path: String, _ message: [UInt8], on connection: Int, tag: Int) throws
    /// Queues a call that stays open, with its first messages.
    func stream(_ path: String, _ messages: [[UInt8]], on connection: Int, tag: Int) throws
    /// Sends the queued calls, and waits for an answer or until `deadline`. `handle` must not queue anything.
    func exchange(until deadline: UInt64, _ handle: (_ tag: Int, GRPCSession.Answer) throws -> Void) throws
}

extension EtcdChannel {
    /// Makes one call while no other is open, and waits for its answer.
    func ask<Answer: Message>(_ path: String, _ request: some Message) throws -> Answer {
        try call(path, request.serializedBytes(), on: 0, tag: 0)
        let deadline = now() + EtcdLoad.timeoutNanoseconds
        var bytes: [UInt8]?
        while now() < deadline {
            try exchange(until: deadline) { bytes = Array(try $1.message()) }
            if let bytes { return try Answer(serializedBytes: bytes) }
        }
        throw EtcdLoad.silence
    }
}

/// Sends a load loop's calls over an `EtcdChannel`. A call's tag is the number of its client or its stream.
final class EtcdWire: Wire {
    /// UNKNOWN, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED and UNAVAILABLE may be temporary. Any other status ends the load.
    private static let passingStatuses: Set<String> = ["2", "4", "8", "14"]

    private let channel: any EtcdChannel
    private let connections: Int
    /// For each client, whether its call only reads.
    private var reads: [Bool]

    init(_ channel: any EtcdChannel, connections: Int, clients: Int) {
        self.channel = channel
        self.connections = connections
        reads = Array(repeating: false, count: clients)
    }

    func now() -> UInt64 { channel.now() }

    func send(_ request: Request, of client: Int, isRetry: Bool) throws {
        guard case .call(let path, let message) = request else {
            throw LoadGenError.usage("this wire takes only calls")
        }
        reads[client] = path == EtcdCalls.rangePath
        try channel.call(path, message, on: client % connections, tag: client)
    }

    func exchange(until deadline: UInt64, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        try channel.exchange(until: deadline) { tag, received in
            if tag < reads.count, case .refusal(let status, let reason) = received,
                Self.passingStatuses.contains(status)
            {
                return try answer(tag, reads[tag] ? .refused(reason) : .unknown(reason), channel.now())
            }
            try answer(tag, .value(try received.message()), channel.now())
        }
    }

    /// Ends the load. A cancelled call may still be applied at any time, so no later answer could be checked.
    func cancel(_ client: Int) throws { throw EtcdLoad.silence }
}

final class EtcdConnections: EtcdChannel {
    private static let bufferBytes: Int = 256 << 10
    /// A long read is followed by another, so that events don't wait in a socket while new writes begin.
    private static let longReadBytes: Int = 16 << 10
    private static let readsMax: Int = 64
    /// The size limit of one answer. It is large because etcd sends a watcher that lags up to 1000 revisions in one
    /// message.
    private static let answerBytesMax: Int = 256 << 20

    private let addresses: [SocketAddress]
    private let connections: ConnectionSet
    private var sessions: [GRPCSession]
    /// For each connection, the open calls by stream.
    private var calls: [[Int: (tag: Int, isUnary: Bool)]]
    /// Nil without credentials.
    private var token: String?

    /// Spreads `count` connections evenly over the endpoints, and signs in.
    init(_ endpoints: [SocketAddress], count: Int) throws {
        try DescriptorLimit.require(connections: count)
        addresses = (0..<count).map { endpoints[$0 % endpoints.count] }
        connections = ConnectionSet(
            addresses.map { _ in
                Connection(.grpc, incomingBytes: Self.bufferBytes)
            }, host: SystemHost())
        sessions = addresses.map { _ in GRPCSession(answerBytesMax: Self.answerBytesMax) }
        calls = Array(repeating: [:], count: count)
        for (slot, address) in addresses.enumerated() {
            guard ClusterAccess.current.mayConnect(to: address) else {
                throw LoadGenError.usage("credentials go to \(address) only with TLS; give --ca-file or --tls")
            }
            guard connections.connect(slot, to: address) else { throw broken(slot) }
        }
        try awaitServers()
        token = try signIn()
        guard let token else { return }
        for slot in sessions.indices { sessions[slot].sendWithEachCall("token", token) }
    }

    /// The token for the calls of other connections; nil without credentials.
    static func token(at endpoints: [SocketAddress]) throws(LoadGenError) -> String? {
        guard ClusterAccess.current.credentials != nil else { return nil }
        return try EtcdLoad.attempt { try EtcdConnections(endpoints, count: 1).token }
    }

    /// Waits until each connection has answered a read, even with a refusal, so a wrong address fails before any write.
    private func awaitServers() throws {
        var request = Etcdserverpb_RangeRequest()
        (request.key, request.serializable) = (Data("/loadgen/".utf8), true)
        for slot in addresses.indices {
            try call("/etcdserverpb.KV/Range", request.serializedBytes(), on: slot, tag: 0)
        }
        let deadline = now() + EtcdLoad.timeoutNanoseconds
        while let slot = calls.firstIndex(where: { !$0.isEmpty }) {
            guard now() < deadline else { throw LoadGenError.cluster("\(addresses[slot]): \(EtcdLoad.silence)") }
            try exchange(until: deadline) { _, _ in }
        }
    }

    private func signIn() throws -> String? {
        switch ClusterAccess.current.credentials {
        case nil: return nil
        case .token(let token): return token
        case .password(let user, let password):
            var request = Etcdserverpb_AuthenticateRequest()
            (request.name, request.password) = (user, password)
            let answer: Etcdserverpb_AuthenticateResponse = try ask("/etcdserverpb.Auth/Authenticate", request)
            return answer.token
        }
    }

    func now() -> UInt64 { MonotonicClock.now() }

    func call(_ path: String, _ message: [UInt8], on connection: Int, tag: Int) throws {
        let stream = try sessions[connection].open(path, isUnary: true)
        sessions[connection].send(message, on: stream)
        calls[connection][stream] = (tag, true)
    }

    func stream(_ path: String, _ messages: [[UInt8]], on connection: Int, tag: Int) throws {
        let stream = try sessions[connection].open(path, isUnary: false)
        for message in messages { sessions[connection].send(message, on: stream) }
        calls[connection][stream] = (tag, false)
    }

    func exchange(until deadline: UInt64, _ handle: (Int, GRPCSession.Answer) throws -> Void) throws {
        for slot in addresses.indices where connections[slot].state == .open { try send(slot) }
        guard connections.wait(until: deadline) else { return }
        for slot in addresses.indices where connections.isReady(slot) {
            var reads = 1
            while try receive(slot, handle) >= Self.longReadBytes, reads < Self.readsMax { reads += 1 }
        }
    }

    /// Reads once, and returns the number of bytes that it has used.
    private func receive(_ slot: Int, _ handle: (Int, GRPCSession.Answer) throws -> Void) throws -> Int {
        switch connections.handle(slot) {
        case .nothing, .opened: return 0
        case .broken: throw broken(slot)
        case .received(let isAlive):
            let count = try sessions[slot].receive(connections[slot].received) { stream, answer in
                guard let call = calls[slot][stream] else { return }
                if call.isUnary { calls[slot][stream] = nil }
                try handle(call.tag, answer)
            }
            connections[slot].consume(bytes: count)
            guard isAlive else { throw broken(slot) }
            return count
        }
    }

    private func send(_ slot: Int) throws {
        sessions[slot].drain(to: connections[slot])
        // Send even without new bytes: a TLS handshake may have bytes of its own to send.
        guard connections.send(slot) else { throw broken(slot) }
    }

    private func broken(_ slot: Int) -> LoadGenError {
        .cluster(
            connections[slot].tlsRefusal
                ?? "the connection to \(addresses[slot]) failed; it must be a running member's address for etcd's "
                + "clients, and one with TLS needs --ca-file")
    }
}
