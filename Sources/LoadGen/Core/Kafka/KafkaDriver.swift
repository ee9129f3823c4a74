// LoadGen's client of Kafka's protocol, for Strata, Kafka and Redpanda: finds leaders, makes and removes topics, and
// reads raw batches. Each reader and each producer has a connection of its own, because a broker serves the requests of
// one connection one after another.
import KafkaProtocol
import NIOCore

/// The brokers of one cluster.
package struct KafkaDriver: BatchClient {
    private let bootstrap: [SocketAddress]
    private let access: ClusterAccess

    /// The time-out in requests, and how long an operation is repeated while it finds no leader.
    static let timeoutMs: Int32 = 30_000
    /// The size of a fetch from one partition. It equals one message of Strata's gRPC stream, and the default of
    /// Kafka's clients.
    private static let fetchBytes: Int32 = 1024 * 1024
    /// The size of a fetch from all partitions together, as in Kafka's clients.
    private static let fetchBytesMax: Int = 50 * 1024 * 1024
    /// How long a broker holds a fetch when the reader is at the end of the partition.
    private static let followWaitMs: Int32 = 200
    private static let replicasUsual: Int = 3

    package init(bootstrap: [SocketAddress], access: ClusterAccess) {
        self.bootstrap = bootstrap
        self.access = access
    }

    /// - Precondition: `acks` is not `none`, for which a broker sends no answer.
    package func producer(
        topic: String, partition: UInt32, acks: ProducerAcks, completion: @escaping BatchCompletion
    ) -> any BatchProducer {
        KafkaProducer(self, topic: topic, partition: partition, acks: acks == .quorum ? -1 : 1, completion: completion)
    }

    /// Each producer and reader closes its own connection.
    package func close() {}

    /// Asks the first broker that answers.
    private func metadata(_ topics: [String]) async throws -> MetadataResponse {
        var request = MetadataRequest()
        request.topics = topics.map { MetadataRequest.Topic(name: $0) }
        request.allowAutoTopicCreation = false
        var failure: any Error = LoadGenError.usage("no broker's address is given")
        for address in bootstrap.shuffled() {
            do { return try await ask(request, at: address) } catch { failure = error }
        }
        throw failure
    }

    /// The advertised addresses of all brokers.
    package func brokers() async throws -> [SocketAddress] {
        let known = try await metadata([])
        return try known.brokers.map { try Self.address(of: $0.nodeID, in: known) }
    }

    private func ask<Request: KafkaRequest>(
        _ request: Request, at address: SocketAddress
    ) async throws -> Request.Response {
        let connection = try await KafkaConnection(to: address, access: access)
        defer { connection.close() }
        return try await connection.ask(request)
    }

    private static func address(of broker: Int32, in metadata: MetadataResponse) throws -> SocketAddress {
        guard let found = metadata.brokers.first(where: { $0.nodeID == broker }),
            let port: UInt16 = UInt16(exactly: found.port)
        else { throw LoadGenError.cluster("the brokers' metadata names no leader") }
        return try SocketAddress(host: found.host, port: port)
    }

    /// Repeats `attempt` until it succeeds, fails with `usage` or `failed`, or the time is up.
    func retrying<Value>(
        _ what: String, endsWhenInterrupted: Bool = true, _ attempt: () async throws -> Value
    ) async throws -> Value {
        let deadline: ContinuousClock.Instant = .now + .milliseconds(Self.timeoutMs)
        while true {
            do {
                return try await attempt()
            } catch let error as LoadGenError where !error.isTransient {
                throw error
            } catch {
                guard .now < deadline else { throw LoadGenError.cluster("could not \(what): \(error)") }
                if endsWhenInterrupted { try Interruption.check() }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    /// Throws unless `code` means success. If another leader may help, the error is one that `retrying` retries.
    static func check(_ code: KafkaErrorCode, _ what: String, _ message: String? = nil) throws {
        guard code != .none else { return }
        guard code.asksForAnotherLeader || code.asksForAnotherCoordinator || code == .requestTimedOut else {
            throw LoadGenError.failed("could not \(what): \(code.text(message))")
        }
        throw LoadGenError.cluster(code.text(message))
    }

    /// Returns a connection to a partition's leader, and the first offsets of that partition and of those `others`
    /// that the same broker leads.
    func leader(
        _ topic: String, _ partition: UInt32, others: Set<UInt32> = []
    ) async throws -> (connection: KafkaConnection, first: [UInt32: Int64]) {
        let what = "find the leader of \(topic)-\(partition)"
        return try await retrying(what) {
            let known = try await metadata([topic])
            try Self.check(known.topics.first?.errorCode ?? .unknownTopicOrPartition, what)
            let all = known.topics.first?.partitions ?? []
            let leader = all.first { $0.index == partition }?.leaderID ?? -1
            let led = others.intersection(all.filter { $0.leaderID == leader }.map { UInt32(clamping: $0.index) })
                .union([partition])
            var request = ListOffsetsRequest()
            request.topics = [ListOffsetsRequest.Topic()]
            request.topics[0].name = topic
            request.topics[0].partitions = led.map { index in
                var asked = ListOffsetsRequest.Partition()
                (asked.index, asked.timestamp) = (Int32(clamping: index), ListOffsetsRequest.earliest)
                return asked
            }
            let connection = try await KafkaConnection(
                to: try Self.address(of: leader, in: known), access: access)
            do {
                let answers = try await connection.ask(request).topics.first?.partitions ?? []
                var first: [UInt32: Int64] = [:]
                for index in led {
                    let found = answers.first { $0.index == index }
                    try Self.check(found?.errorCode ?? .unknownServerError, what)
                    first[index] = found?.offset
                }
                return (connection, first)
            } catch {
                connection.close()
                throw error
            }
        }
    }

    /// Returns a connection to the coordinator of a transactional id.
    func coordinator(of id: String, askedOn connection: KafkaConnection) async throws -> KafkaConnection {
        var request = FindCoordinatorRequest()
        (request.keyType, request.key, request.keys) = (1, id, [id])
        let answer = try await connection.ask(request)
        let found = answer.coordinators.first
        try Self.check(found?.errorCode ?? answer.errorCode, "find the coordinator of \(id)")
        let port = UInt16(clamping: found?.port ?? answer.port)
        return try await KafkaConnection(
            to: try SocketAddress(host: found?.host ?? answer.host, port: port), access: access)
    }

    private func askController<Request: KafkaRequest>(_ request: Request) async throws -> Request.Response {
        let known = try await metadata([])
        return try await ask(request, at: try Self.address(of: known.controllerID, in: known))
    }

    /// Makes a topic.
    /// - Parameters:
    ///   - topic: a name that nobody else uses.
    ///   - replicas: nil for one on each broker, at most three.
    package func create(_ topic: String, partitions: UInt32, replicas: Int?, settings: [String: String]) async throws {
        var request = CreateTopicsRequest()
        request.timeoutMs = Self.timeoutMs
        request.topics = [CreateTopicsRequest.Topic()]
        request.topics[0].name = topic
        request.topics[0].partitions = Int32(clamping: partitions)
        let brokers = try await metadata([]).brokers.count
        request.topics[0].replicationFactor = Int16(clamping: replicas ?? min(brokers, Self.replicasUsual))
        request.topics[0].configs = settings.map { CreateTopicsRequest.Config(name: $0.key, value: $0.value) }
        var isRepeated = false
        try await retrying("create \(topic)") {
            defer { isRepeated = true }
            let found = try await askController(request).topics.first
            if isRepeated, found?.errorCode == .topicAlreadyExists { return }
            try Self.check(found?.errorCode ?? .unknownServerError, "create \(topic)", found?.errorMessage)
        }
    }

    package func waitForLeaders(_ topic: String, partitions: UInt32) async throws {
        for partition in 0..<partitions { try await leader(topic, partition).connection.close() }
    }

    package func remove(_ topic: String) async throws {
        var request = DeleteTopicsRequest()
        request.timeoutMs = Self.timeoutMs
        request.names = [topic]
        request.topics = [DeleteTopicsRequest.Topic(name: topic, id: .zero)]
        try await retrying("remove \(topic)", endsWhenInterrupted: false) {
            let found = try await askController(request).topics.first
            if found?.errorCode == .unknownTopicOrPartition { return }
            try Self.check(found?.errorCode ?? .unknownServerError, "remove \(topic)", found?.errorMessage)
        }
    }

    package func readBatches(
        topic: String, partition: UInt32, following start: UInt64?,
        _ body: @escaping @Sendable ([UInt8]) throws -> UInt64?
    ) async throws {
        try await readBatches(topic: topic, partitions: [partition], following: start, body)
    }

    /// Reads as one consumer: each fetch asks a broker for all of `partitions` that it leads. Brokers take turns.
    /// - Precondition: only a single partition is followed.
    package func readBatches(
        topic: String, partitions: [UInt32], following start: UInt64?, _ body: ([UInt8]) throws -> UInt64?
    ) async throws {
        precondition(start == nil || partitions.count == 1, "only a single partition can be followed")
        var unread = Set(partitions)
        var positions: [UInt32: Int64] = start.map { [partitions[0]: Int64(clamping: $0)] } ?? [:]
        // An attempt that makes progress restarts the timeout.
        while let partition = unread.min() {
            try await retrying("read \(topic)-\(partition)") {
                let (connection, first) = try await leader(topic, partition, others: unread)
                defer { connection.close() }
                let begin = first.merging(positions.filter { first[$0.key] != nil }) { $1 }
                var offsets = begin
                defer { positions.merge(offsets) { $1 } }
                do {
                    let goesOn = try await read(topic, from: &offsets, on: connection, follows: start != nil, body)
                    unread = goesOn ? unread.subtracting(first.keys) : []
                } catch let error as LoadGenError where error.isTransient && offsets != begin {
                    return
                }
            }
        }
    }

    /// Like Kafka's own consumers, this sends the next fetch before `body` processes the batches of the last one.
    /// - Returns: false if `body` has asked to stop.
    private func read(
        _ topic: String, from offsets: inout [UInt32: Int64], on connection: KafkaConnection, follows: Bool,
        _ body: ([UInt8]) throws -> UInt64?
    ) async throws -> Bool {
        let what = "read \(topic)"
        // The partitions that are not at their end, with their next offsets.
        var wanted = offsets
        var next: EventLoopFuture<FetchResponse>? = try connection.send(Self.fetch(topic, wanted, follows: follows))
        while let answer: FetchResponse = try await next?.get() {
            try Self.check(answer.errorCode, what)
            guard let parts = answer.topics.first?.partitions, !parts.isEmpty else {
                // A broker sends an empty answer while it throttles a client.
                try await Task.sleep(for: .milliseconds(min(max(answer.throttleTimeMs, 0), Self.timeoutMs)))
                throw LoadGenError.cluster("the broker's answers are empty")
            }
            var (batches, hasEnd): ([(partition: UInt32, bytes: [UInt8], end: Int64)], Bool) = ([], false)
            for found in parts {
                let partition = UInt32(clamping: found.index)
                try Self.check(found.errorCode, "\(what)-\(partition)")
                guard var offset = wanted[partition] else { continue }
                if let (bytes, end) = Self.wholeBatches(found.records), end > offset {
                    batches.append((partition, bytes, end))
                    offset = end
                }
                hasEnd = hasEnd || offset >= found.highWatermark
                wanted[partition] = follows || offset < found.highWatermark ? offset : nil
            }
            guard hasEnd || !batches.isEmpty else { throw LoadGenError.cluster("the broker sends no batch") }
            let isDone = wanted.isEmpty || (follows && batches.isEmpty && Task.isCancelled)
            next = isDone ? nil : try connection.send(Self.fetch(topic, wanted, follows: follows))
            for batch in batches {
                offsets[batch.partition] = batch.end
                do {
                    guard try body(batch.bytes) != nil else { return false }
                } catch {
                    throw error as? LoadGenError ?? LoadGenError.failed("could not \(what): \(error)")
                }
            }
        }
        return true
    }

    /// A request that appends one batch to one partition.
    static func produce(_ batch: [UInt8], to topic: String, _ partition: UInt32, acks: Int16) -> ProduceRequest {
        var request = ProduceRequest()
        (request.acks, request.timeoutMs) = (acks, timeoutMs)
        request.topics = [ProduceRequest.Topic()]
        request.topics[0].name = topic
        request.topics[0].partitions = [ProduceRequest.Partition()]
        request.topics[0].partitions[0].index = Int32(clamping: partition)
        request.topics[0].partitions[0].records = batch
        return request
    }

    private static func fetch(_ topic: String, _ offsets: [UInt32: Int64], follows: Bool) -> FetchRequest {
        var request = FetchRequest()
        request.minBytes = 1
        if follows { request.maxWaitMs = followWaitMs }
        request.maxBytes = Int32(min(offsets.count * Int(fetchBytes), fetchBytesMax))
        request.topics = [FetchRequest.Topic()]
        request.topics[0].name = topic
        request.topics[0].partitions = offsets.sorted { $0.key < $1.key }.map { index, offset in
            var asked = FetchRequest.Partition()
            (asked.index, asked.fetchOffset, asked.maxBytes) = (Int32(clamping: index), offset, fetchBytes)
            return asked
        }
        return request
    }

    /// Drops the incomplete batch with which a broker may end an answer.
    /// - Returns: the whole batches and the offset after them; nil if there is no whole batch.
    package static func wholeBatches(_ records: [UInt8]) -> (bytes: [UInt8], end: Int64)? {
        // A batch begins with its base offset (8 bytes) and the length of the rest (4). See Formats/record-batch.md.
        let (lengthAt, restAt, lastDeltaAt, headerBytes) = (8, 12, 23, 61)
        func number(_ at: Int, bytes: Int) -> Int64 { records[at..<at + bytes].reduce(0) { $0 << 8 | Int64($1) } }
        var (count, end): (Int, Int64) = (0, 0)
        while records.count - count >= headerBytes {
            let size = restAt + Int(number(count + lengthAt, bytes: 4))
            guard size >= headerBytes, size <= records.count - count else { break }
            end = number(count, bytes: 8) &+ number(count + lastDeltaAt, bytes: 4) &+ 1
            count += size
        }
        return count == 0 ? nil : (count == records.count ? records : Array(records[..<count]), end)
    }
}

extension LoadGenError {
    fileprivate var isTransient: Bool { if case .cluster = self { true } else { false } }
}
