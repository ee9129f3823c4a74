// A consumer's wait for records times out even while the store is busy.
import Broker
import Cluster
import FileIO
import Foundation
import KeyValue
import Logging
import Raft
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import PeerNetworking
@testable import ServerConfig
@testable import ServerRuntime

@Suite(.exclusive) struct WaitingConsumersTests {
    /// A disk that blocks the creation of the store's tables until the test releases it.
    private final class HeldTables: FileSystem {
        private let base = SimulatedFileSystem(seed: 1)
        private let state = Mutex((isArmed: false, isReached: false))
        private let gate = DispatchSemaphore(value: 0)

        func arm() { state.withLock { $0.isArmed = true } }
        var isReached: Bool { state.withLock { $0.isReached } }
        func release() {
            state.withLock { $0.isArmed = false }
            gate.signal()
        }

        func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
            let isHeld = state.withLock { state in
                guard state.isArmed, path.contains("/lsm/"), mode == .create || mode == .createOrOpen else {
                    return false
                }
                state.isReached = true
                return true
            }
            if isHeld { gate.wait() }
            return try base.open(path, mode, caching)
        }

        var batchesGain: Bool { base.batchesGain }
        func perform(_ operations: inout [FileOperation]) { base.perform(&operations) }
        func createDirectory(_ path: String) throws(FileIOError) { try base.createDirectory(path) }
        func list(_ path: String) throws(FileIOError) -> [String] { try base.list(path) }
        func exists(_ path: String) throws(FileIOError) -> Bool { try base.exists(path) }
        func rename(_ source: String, to destination: String) throws(FileIOError) {
            try base.rename(source, to: destination)
        }
        func link(_ source: String, to destination: String) throws(FileIOError) {
            try base.link(source, to: destination)
        }
        func remove(_ path: String) throws(FileIOError) { try base.remove(path) }
        func removeTree(_ path: String) throws(FileIOError) { try base.removeTree(path) }
        func syncDirectory(_ path: String) throws(FileIOError) { try base.syncDirectory(path) }
        func lock(_ path: String) throws(FileIOError) -> any DirectoryLock { try base.lock(path) }
    }

    private final class NoPeers: PeerTransport {
        func send(_ messages: PeerBatch, lane: PeerLane, to peer: NodeID) {}
        func canReach(_ peer: NodeID) -> Bool { false }
    }

    /// The result of a call with a completion handler; nil if none arrives in time.
    private func answer<Value: Sendable>(
        _ call: (@escaping @Sendable (Result<Value, RequestError>) -> Void) -> Void
    ) async throws -> Result<Value, RequestError>? {
        let result = Mutex<Result<Value, RequestError>?>(nil)
        let box = Box(result: result)
        call { answer in box.result.withLock { $0 = answer } }
        _ = try await until { box.result.withLock { $0 != nil } }
        return box.result.withLock { $0 }
    }

    private final class Box<Value: Sendable>: Sendable {
        let result: Mutex<Result<Value, RequestError>?>
        init(result: consuming Mutex<Result<Value, RequestError>?>) { self.result = result }
    }

    @Test func aConsumersWaitEndsThoughTheStoreIsBusy() async throws {
        let disk = HeldTables()
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let runtime = NodeRuntime(
            logger: logger, metrics: NodeMetrics(runtimeOptions: RuntimeOptions()), fileSystem: disk)
        let member = Member(name: "node1", incarnation: "1", address: "127.0.0.1:1")
        try disk.createDirectory("data")
        var options = Node.Options(directory: "data", seed: 1)
        options.storage.lsm.memtableBytes = 64 * 1024
        let services = try await runtime.start(
            cluster: FormedCluster(id: "test", members: [member]), member: member, options: options,
            transport: NoPeers(), fileSystem: disk, declared: { _ in }, departed: {}, failed: { _ in })
        defer { runtime.stop() }
        // A request right after the start can time out while the controller elects its leader.
        let isCreated = try await until {
            let created: Result<Void, RequestError>? = try await answer {
                services.broker.createTopic(NewTopic(name: "t", partitions: 1), ifNotExists: true, completion: $0)
            }
            return (try? created?.get()) != nil
        }
        try #require(isCreated)
        func fetch(_ milliseconds: UInt32) async throws -> Result<FetchedBatches, RequestError>? {
            try await answer {
                services.broker.fetch(
                    FetchPosition(topic: "t", partition: 0, offset: 0, maxBytes: 1000), waitMilliseconds: milliseconds,
                    from: .leader, isolation: .committed, completion: $0)
            }
        }
        // The partition is opened and elects its leader.
        let isOpen = try await until { (try? await fetch(1)?.get()) != nil }
        try #require(isOpen)
        disk.arm()
        defer { disk.release() }
        var count = 0
        let isReached = try await until {
            let key = Array("k\(count)".utf8)
            var writes = KeyValueWrites()
            try? writes.append(.write(.put(key: key, value: [UInt8](repeating: 1, count: 8 * 1024)), session: nil))
            services.keyValue.propose(writes.drain()) { _, _ in }
            count += 1
            return disk.isReached
        }
        #expect(isReached, "the store must be at its background work")
        let late = try await fetch(50)
        guard case .success(let batches)? = late else {
            Issue.record("\(String(describing: late))")
            return
        }
        #expect(batches.bytes.isEmpty)
    }
}
