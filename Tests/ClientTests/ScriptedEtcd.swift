// etcd's methods on a fake node. A test gives the answers, and reads the requests afterwards.
import Foundation
import GRPCCore
import GRPCProtobuf
import StrataProtocol
import SwiftProtobuf
import Synchronization

/// A method that answers the first message of each call by a script.
final class ScriptedMethod<Request: Message, Response: Message>: RegistrableRPCService {
    /// Gets the number of the call, from 1.
    typealias Script = @Sendable (Int, Request, RPCWriter<Response>, ServerContext) async throws -> Void

    private let method: MethodDescriptor
    private let script: Script
    private let arrived = Mutex<[(Request, Metadata)]>([])

    init(_ method: MethodDescriptor, _ script: @escaping Script) {
        self.method = method
        self.script = script
    }

    var requests: [Request] { arrived.withLock { $0.map(\.0) } }

    /// The value of a header in each call.
    func headers(_ name: String) -> [String?] { arrived.withLock { $0.map { Array($0.1[stringValues: name]).first } } }

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        router.registerHandler(
            forMethod: method, deserializer: ProtobufDeserializer<Request>(), serializer: ProtobufSerializer<Response>()
        ) { call, context -> StreamingServerResponse<Response> in
            var messages = call.messages.makeAsyncIterator()
            guard let request = try await messages.next() else { throw RPCError(code: .cancelled, message: "empty") }
            let number = self.arrived.withLock { arrived in
                arrived.append((request, call.metadata))
                return arrived.count
            }
            return StreamingServerResponse { writer in
                try await self.script(number, request, writer, context)
                return [:]
            }
        }
    }
}

enum ScriptedEtcd {
    typealias Txn = ScriptedMethod<Etcdserverpb_TxnRequest, Etcdserverpb_TxnResponse>
    typealias Range = ScriptedMethod<Etcdserverpb_RangeRequest, Etcdserverpb_RangeResponse>
    typealias Watch = ScriptedMethod<Etcdserverpb_WatchRequest, Etcdserverpb_WatchResponse>
    typealias Grant = ScriptedMethod<Etcdserverpb_LeaseGrantRequest, Etcdserverpb_LeaseGrantResponse>
    typealias Renew = ScriptedMethod<Etcdserverpb_LeaseKeepAliveRequest, Etcdserverpb_LeaseKeepAliveResponse>
    typealias Revoke = ScriptedMethod<Etcdserverpb_LeaseRevokeRequest, Etcdserverpb_LeaseRevokeResponse>

    static func txn(_ script: @escaping Txn.Script) -> Txn { Txn(Etcdserverpb_KV.Method.Txn.descriptor, script) }

    static func range(_ script: @escaping Range.Script) -> Range {
        Range(Etcdserverpb_KV.Method.Range.descriptor, script)
    }

    static func watch(_ script: @escaping Watch.Script) -> Watch {
        Watch(Etcdserverpb_Watch.Method.Watch.descriptor, script)
    }

    static func renew(_ script: @escaping Renew.Script) -> Renew {
        Renew(Etcdserverpb_Lease.Method.LeaseKeepAlive.descriptor, script)
    }

    /// Grants the lease 0xAB.
    static func grant() -> Grant {
        Grant(Etcdserverpb_Lease.Method.LeaseGrant.descriptor) { _, request, writer, _ in
            try await writer.write(.with { ($0.id, $0.ttl) = (0xAB, request.ttl) })
        }
    }

    static func revoke() -> Revoke {
        Revoke(Etcdserverpb_Lease.Method.LeaseRevoke.descriptor) { _, _, writer, _ in try await writer.write(.init()) }
    }

    /// The answer to a transaction that has put one key.
    static func put(revision: Int64) -> Etcdserverpb_TxnResponse {
        .with {
            $0.header.revision = revision
            $0.succeeded = true
            $0.responses = [.with { $0.responsePut = .init() }]
        }
    }
}

extension Mvccpb_KeyValue {
    init(_ key: String, revision: Int64, version: Int64 = 0, lease: Int64 = 0) {
        self.init()
        self.key = .init(key.utf8)
        (modRevision, self.version, self.lease) = (revision, version, lease)
    }
}

extension Etcdserverpb_RangeResponse {
    init(_ records: [Mvccpb_KeyValue], revision: Int64, more: Bool = false) {
        self.init()
        header.revision = revision
        (kvs, self.more) = (records, more)
    }
}

extension Etcdserverpb_WatchResponse {
    /// Has one event for each of `changes`, which are revisions.
    init(revision: Int64, changes: [Int64] = [], created: Bool = false, fragment: Bool = false) {
        self.init()
        header.revision = revision
        events = changes.map { change in .with { $0.kv = Mvccpb_KeyValue("k", revision: change) } }
        (self.created, self.fragment) = (created, fragment)
    }
}
