// Tracks and removes the data that a run writes to an external cluster. A run records its topics, groups and keys in
// the key `loadgen-<tag>` before it creates them, and rewrites that key every second as a heartbeat. Other runs find
// the key by a topic of the same name, and remove the data of a run whose heartbeat has stopped. Only recorded data is
// ever removed. A name alone proves nothing: a date looks like a tag too.
import Base
import LabKit
package import LoadCore
import StrataClient
import Synchronization

package final class Footprint: Sendable {
    private struct State {
        var data = OwnedData()
        var heartbeats: UInt64 = 0
        var isOver = false
        var heartbeating: Task<Void, Never>?
    }

    /// 8 hexadecimal digits.
    package let tag: String
    private let cluster: RunningCluster
    private let client: StrataClient
    private let state = Mutex(State())

    private static let prefix = "loadgen-"
    private static let tagDigits = 8
    private static let heartbeatPause = Duration.seconds(1)
    /// A run is dead after this time without a heartbeat. A heartbeat may take a whole request timeout.
    private static let silence = ClientOptions().requestTimeout + .seconds(5)
    /// Time limit for deleting a run's keys.
    static let removeSeconds = 120.0
    private static let deletesInFlight: Int = 256
    private static let namedKeysPerRequest: Int = 16_000

    /// Starts this run's heartbeat and removes the data of dead runs. Blocks the main thread.
    package init(in cluster: RunningCluster, tag: String, say: (String) -> Void) throws(LoadGenError) {
        self.cluster = cluster
        self.tag = tag
        var options = ClientOptions()
        // Each key has a single writer.
        options.usesSessions = false
        client = try ClusterAccess.current.connect(cluster.grpcEndpoints, options: options)
        let dead = try Blocking.run { [client] in try await Self.deadRuns(client) }
        // The record comes first, because no later run would remove a topic that has none.
        try writeHeartbeat()
        try Blocking.run { [client] in
            do {
                try await client.createTopic(Self.prefix + tag, partitions: 1, replicationFactor: 1)
            } catch {
                _ = try? await client.delete(Array((Self.prefix + tag).utf8), isIdempotent: true)
                throw error
            }
        }
        let heartbeating = Task { [self] in
            while !state.withLock({ $0.isOver }) {
                try? await Task.sleep(for: Self.heartbeatPause)
                try? await sendHeartbeat()
            }
        }
        state.withLock { $0.heartbeating = heartbeating }
        for run in dead {
            do throws(LoadGenError) {
                try remove(run.tag, run.data)
                say("removed the leftovers of a killed run: topics and keys of \(run.tag)")
            } catch {
                say("the leftovers of a killed run can't be removed now: \(error)")
            }
        }
    }

    /// Records data that this run may create. Call it before creating that data.
    package func cover(_ change: (inout OwnedData) -> Void) throws(LoadGenError) {
        state.withLock { change(&$0.data) }
        try writeHeartbeat()
    }

    /// Removes this run's recorded topics, groups and keys, also when the user has asked it to stop.
    /// - Parameter written: the numbers of all keys that the run may have written, if it knows them. Without RESP,
    ///   keys are deleted one by one, and this saves the requests for the others.
    package func remove(only written: [UInt32]? = nil) throws(LoadGenError) {
        let (data, heartbeating) = state.withLock { state in
            state.isOver = true
            return (state.data, state.heartbeating)
        }
        defer { try? Blocking.run { [client] in await client.close() } }
        // A late heartbeat would recreate the key.
        try Blocking.run { await heartbeating?.value }
        try remove(tag, data, only: written)
    }

    private func writeHeartbeat() throws(LoadGenError) {
        try Blocking.run { [self] in try await sendHeartbeat() }
    }

    private func sendHeartbeat() async throws {
        let text = state.withLock { state -> String? in
            guard !state.isOver else { return nil }
            state.heartbeats += 1
            return state.data.text(heartbeats: state.heartbeats)
        }
        guard let text else { return }
        try await client.put(Array((Self.prefix + tag).utf8), Array(text.utf8), isIdempotent: true)
    }

    /// The tag in a name that may be that of a run's own topic.
    package static func tag(ofTopic name: String) -> String? {
        guard name.hasPrefix(prefix), name.count == prefix.count + tagDigits else { return nil }
        let tag = String(name.dropFirst(prefix.count))
        return tag.allSatisfy { $0.isHexDigit && !$0.isUppercase } ? tag : nil
    }

    private static func deadRuns(_ client: StrataClient) async throws -> [(tag: String, data: OwnedData)] {
        let tags = try await client.topics().compactMap { tag(ofTopic: $0.name) }
        let before = try await heartbeats(of: tags, client)
        var silent = before.compactMap { tag, text in OwnedData(text, tag: tag).map { (tag: tag, data: $0) } }
        let end = ContinuousClock.now + silence
        while !silent.isEmpty, ContinuousClock.now < end {
            try await Task.sleep(for: heartbeatPause)
            let after = try await heartbeats(of: silent.map(\.tag), client)
            silent.removeAll { before[$0.tag] != after[$0.tag] }
        }
        return silent
    }

    private static func heartbeats(of tags: [String], _ client: StrataClient) async throws -> [String: String] {
        var heartbeats: [String: String] = [:]
        for tag in tags {
            guard let value = try await client.get(Array((prefix + tag).utf8)) else { continue }
            heartbeats[tag] = String(decoding: value, as: UTF8.self)
        }
        return heartbeats
    }

    /// Deletes keys over gRPC, which has no request for several.
    private func delete(tag: UInt32, bytes: Int, numbers: some RandomAccessCollection<UInt32> & Sendable)
        throws(LoadGenError)
    {
        let deadline = MonotonicClock.now() + UInt64(Self.removeSeconds * 1e9)
        try Blocking.run { [client] in
            try await withThrowingTaskGroup(of: Void.self) { group in
                for (index, number) in numbers.enumerated() {
                    if index >= Self.deletesInFlight { try await group.next() }
                    guard MonotonicClock.now() < deadline else { throw LoadGenError.cluster("too many keys") }
                    var key = [UInt8](repeating: 0, count: bytes)
                    key.withUnsafeMutableBytes { KeyValueCodec.writeKey(number, tag: tag, bytes: bytes, into: $0) }
                    group.addTask { [key] in _ = try await client.delete(key, isIdempotent: true) }
                }
                try await group.waitForAll()
            }
        }
    }

    private func remove(_ tag: String, _ data: OwnedData, only written: [UInt32]? = nil) throws(LoadGenError) {
        if let number = UInt32(tag, radix: 16), cluster.respEndpoints.isEmpty {
            if let written {
                try delete(tag: number, bytes: data.keyBytes, numbers: written)
            } else {
                for range in data.ranges { try delete(tag: number, bytes: data.keyBytes, numbers: range) }
            }
        } else if !data.ranges.isEmpty {
            let endpoints = try cluster.keyLeader().map { [$0] } ?? cluster.respEndpoints
            try KeyRemoval.run(tag: tag, ranges: data.ranges, keyBytes: data.keyBytes, by: Route(.resp, endpoints))
        }
        if let meeting = data.meeting { try Board.clear(meeting, client) }
        try Blocking.run { [client] in
            if data.hasNamedKeys { try await Self.deleteKeys(prefix: tag + ":", client) }
            let names = data.topicNames.intersection(try await client.topics().map(\.name))
            for name in names { try await Self.delete(name, client) }
            for group in data.groups { try await Self.deleteGroup(group, client) }
            // Deleted last, so that the next run can finish an incomplete cleanup.
            try await Self.delete(Self.prefix + tag, client)
            try await client.delete(Array((Self.prefix + tag).utf8), isIdempotent: true)
        }
    }

    /// Deletes a page of keys at a time, because one request may remove only a limited number.
    private static func deleteKeys(prefix: String, _ client: StrataClient) async throws {
        var options = KeyReadOptions(limit: namedKeysPerRequest)
        options.keysOnly = true
        for try await page in client.pages(of: .prefix(prefix), options: options) {
            guard let first = page.records.first?.key, let last = page.records.last?.key else { return }
            try await client.deleteKeys(.range(from: first, to: last + [0]))
        }
    }

    /// Ignores a missing topic: another run may clean up at the same time.
    private static func delete(_ topic: String, _ client: StrataClient) async throws {
        do throws(ClientError) {
            try await client.deleteTopic(topic)
        } catch  where error.code == .unknownTopic {}
    }

    /// Ignores a missing group, for the same reason.
    private static func deleteGroup(_ group: String, _ client: StrataClient) async throws {
        do throws(ClientError) {
            try await client.deleteGroup(group)
        } catch  where error.code == .unknownGroup {}
    }
}

/// Deletes the keys of a run, a thousand at a time.
package struct KeyRemoval: LoopWorkload {
    private static let clients: Int = 8
    /// Below the server's limit of 1024 keys for one DEL.
    private static let keysPerRequest: Int = 1000

    private let tag: UInt32
    private let keyBytes: Int
    private var pending: [Range<UInt32>]
    private var current: [Range<UInt32>] = Array(repeating: 0..<0, count: clients)

    /// Runs to its end, also after an interruption.
    package static func run(tag: String, ranges: [Range<UInt32>], keyBytes: Int, by route: Route) throws(LoadGenError) {
        guard let number = UInt32(tag, radix: 16) else { return }
        var plan = LoopPlan(clients: clients, windowSeconds: Footprint.removeSeconds)
        (plan.onInterruption, plan.silenceSeconds, plan.budget) = (.ignore, 2 * plan.giveUpSeconds, nil)
        var removal = KeyRemoval(tag: number, pending: ranges, keyBytes: keyBytes)
        let result = try LoadLoop.run(plan, &removal, to: route)
        guard removal.isExhausted, result.all.counts.error == 0 else {
            throw .cluster("the keys that begin with \(tag) are not all gone: \(result.firstError ?? "too many")")
        }
    }

    init(tag: UInt32, pending: [Range<UInt32>], keyBytes: Int = KeyValueCodec.keySizes.lowerBound) {
        self.tag = tag
        self.keyBytes = keyBytes
        self.pending = pending
    }

    package var scratchBytes: Int { Self.keysPerRequest * keyBytes }
    package var isExhausted: Bool { pending.isEmpty }

    package mutating func begin(_ client: Int, due: UInt64) -> Int {
        let range = pending.removeLast()
        let part = range.prefix(Self.keysPerRequest)
        current[client] = part
        if part.upperBound < range.upperBound { pending.append(part.upperBound..<range.upperBound) }
        return 0
    }

    package func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let size = keyBytes
        for (index, key) in current[client].enumerated() {
            KeyValueCodec.writeKey(
                key, tag: tag, bytes: size, into: UnsafeMutableRawBufferPointer(rebasing: scratch[(index * size)...]))
        }
        return .delete(
            keys: UnsafeRawBufferPointer(rebasing: scratch[..<(current[client].count * size)]), keyBytes: size)
    }

    package func complete(_ client: Int, _ reply: Reply) -> Completion {
        if case .stored = reply { .done } else { .mismatch }
    }

    /// A deletion may be repeated.
    package mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        if mayBeApplied { pending.append(current[client]) }
    }
}
