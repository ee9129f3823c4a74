// One connection of etcd's front end to a real store of one node, without sockets or threads.
import Cluster
import Foundation
import GRPCCore
import KeyValue
import NIOCore
import NIOEmbedded
import SteppedNodes
import StrataProtocol
import SwiftProtobuf
import Synchronization
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit
@testable import ServerConfig

final class SteppedEtcd {
    /// While it holds an error, the store has not started.
    final class Outage: Sendable {
        let error = Mutex<RequestError?>(nil)
    }

    let node: SteppedNode
    let store: ForgetfulStore
    let source = FakeEtcdNode()
    let outage = Outage()
    let transport = RecordingTransport()
    let metrics = RequestMetrics()
    let service: EtcdService
    let calls: EtcdCalls
    let loop = EmbeddedEventLoop()
    private var lastID: EtcdCallID = 0

    /// - Parameter signedIn: the caller of all calls without credentials.
    init(
        history: Bool = true, settings: EtcdSettings = EtcdSettings(), memory: MemoryBudget = .unlimited,
        signedIn: Caller? = nil, level: UInt32 = FeatureLevel.supported
    ) throws {
        node = try SteppedNode(level: level, history: history)
        source.change { $0.history = history ? .on : .off }
        let store = ForgetfulStore(node.keys)
        self.store = store
        let layer = RequestLayer { [outage] in outage.error.withLock { $0 }.map { .failure($0) } ?? .success(store) }
        let authenticator =
            signedIn?.authenticator ?? Authenticator(AccessSettings(), connections: ConnectionGate(memory: memory))
        service = EtcdService(
            node: source, layer: layer, authenticator: authenticator, metrics: metrics, settings: settings)
        let connection = AcceptedConnection(
            EmbeddedChannel(loop: loop), id: 1, listener: .grpc, awaitsAuthentication: false)
        if let signedIn { connection.remember(signedIn, identifiedBy: nil) }
        calls = EtcdCalls(service, connection: connection, transport: transport, on: loop)
    }

    deinit {
        calls.close()
        loop.advanceTime(by: .seconds(1))
    }

    func run(milliseconds: Int) {
        for _ in 0..<milliseconds {
            loop.advanceTime(by: .milliseconds(1))
            node.run(milliseconds: 1)
        }
        loop.run()
    }

    func begin(_ method: EtcdMethod, _ metadata: [String: String] = [:]) -> EtcdCallID {
        var headers = EtcdHeaders()
        for (name, value) in metadata { headers.note(name, value) }
        lastID += 1
        calls.begin(lastID, method, headers)
        return lastID
    }

    func send(_ request: some SwiftProtobuf.Message, on id: EtcdCallID) throws {
        try #require(calls.wantsMessage(on: id))
        calls.receive(try request.serializedBytes(), on: id)
    }

    func hasEnded(_ id: EtcdCallID) -> Bool { transport.ends.index(forKey: id) != nil }

    /// Runs until the call ends, and throws its failure.
    func responses<Response: SwiftProtobuf.Message>(of id: EtcdCallID) throws -> [Response] {
        for _ in 0..<5000 where !hasEnded(id) { run(milliseconds: 1) }
        try #require(hasEnded(id))
        if case let failure?? = transport.ends[id] { throw failure }
        return try (transport.messages.removeValue(forKey: id) ?? []).map { try Response(serializedBytes: $0) }
    }

    func ask<Response: SwiftProtobuf.Message>(
        _ method: EtcdMethod, _ request: some SwiftProtobuf.Message, _ metadata: [String: String] = [:]
    ) throws -> Response {
        let id = begin(method, metadata)
        try send(request, on: id)
        calls.endInput(of: id)
        let all: [Response] = try responses(of: id)
        try #require(all.count == 1)
        return all[0]
    }

    /// Nil if the call succeeds.
    func failure(
        _ method: EtcdMethod, _ request: some SwiftProtobuf.Message, _ metadata: [String: String] = [:]
    ) throws -> RPCError? {
        do {
            let _: Google_Protobuf_Empty = try ask(method, request, metadata)
            return nil
        } catch let error as RPCError {
            return error
        }
    }

    @discardableResult
    func put(_ key: String, _ value: String = "v", lease: Int64 = 0) throws -> Etcdserverpb_PutResponse {
        try ask(.put, Etcdserverpb_PutRequest(key, value, lease: lease))
    }

    func range(
        _ key: String, _ end: String = "", _ edit: (inout Etcdserverpb_RangeRequest) -> Void = { _ in }
    ) throws -> Etcdserverpb_RangeResponse {
        var request = Etcdserverpb_RangeRequest(key, end)
        edit(&request)
        return try ask(.range, request)
    }
}

extension Etcdserverpb_PutRequest {
    init(_ key: String, _ value: String = "v", lease: Int64 = 0) {
        self.init()
        (self.key, self.value, self.lease) = (Data(key.utf8), Data(value.utf8), lease)
    }
}

extension Etcdserverpb_RangeRequest {
    init(_ key: String, _ end: String = "") {
        self.init()
        (self.key, rangeEnd) = (Data(key.utf8), Data(end.utf8))
    }
}

extension Etcdserverpb_TxnRequest {
    init(then success: [Etcdserverpb_RequestOp], else failure: [Etcdserverpb_RequestOp] = []) {
        self.init()
        (self.success, self.failure) = (success, failure)
    }
}

extension Etcdserverpb_RequestOp {
    static func putting(_ key: String) -> Self { .with { $0.requestPut = .init(key) } }
    static func reading(_ key: String, _ end: String = "") -> Self { .with { $0.requestRange = .init(key, end) } }

    static func deleting(_ key: String, _ end: String = "") -> Self {
        .with {
            $0.requestDeleteRange.key = Data(key.utf8)
            $0.requestDeleteRange.rangeEnd = Data(end.utf8)
        }
    }

    static func nesting(_ success: [Self], else failure: [Self] = []) -> Self {
        .with { $0.requestTxn = .init(then: success, else: failure) }
    }
}

extension Etcdserverpb_RangeResponse {
    var keyTexts: [String] { kvs.map { String(decoding: $0.key, as: UTF8.self) } }
}
