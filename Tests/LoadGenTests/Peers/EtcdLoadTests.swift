// The load on etcd's API against a store in memory, in simulated time. The store reads and writes generated messages,
// so it also checks the load's own codec. Each of its faults must be found.
import ArgumentParser
import Foundation
import LabKit
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore

enum EtcdStoreFault: CaseIterable, Sendable {
    case losesEvent, repeatsEvent, omitsPrevious, changesEvent
    case shortCount, staleRead, ignoresRevision, changesValue, forgetsWrite
    case refusesBeforeWrite, refusesAfterWrite, refusesRead, deniesAll, isSilent
}

/// Answers each call a millisecond after it was sent.
private final class MemoryStore: EtcdChannel {
    /// Strikes once, except for those that say otherwise.
    var fault: EtcdStoreFault?
    private(set) var history: [Data: [Mvccpb_KeyValue]] = [:]
    private var time: UInt64 = 1
    private var revision: Int64 = 1
    private var watches: [(tag: Int, request: Etcdserverpb_WatchCreateRequest)] = []
    private var answers: [(tag: Int, bytes: [UInt8], status: String?)] = []

    private func strikes(_ kind: EtcdStoreFault) -> Bool {
        defer { if fault == kind { fault = nil } }
        return fault == kind
    }

    private func answer(_ tag: Int, _ message: some Message) throws {
        answers.append((tag, try message.serializedBytes(), nil))
    }

    func now() -> UInt64 { time }

    func call(_ path: String, _ message: [UInt8], on connection: Int, tag: Int) throws {
        if fault == .isSilent { return }
        if fault == .deniesAll { return answers.append((tag, [], "7")) }
        switch path {
        case "/etcdserverpb.KV/Put":
            try put(Etcdserverpb_PutRequest(serializedBytes: message))
            try answer(tag, Etcdserverpb_PutResponse.with { $0.header.revision = revision })
        case "/etcdserverpb.KV/Range":
            if strikes(.refusesRead) { return answers.append((tag, [], "14")) }
            try answer(tag, range(Etcdserverpb_RangeRequest(serializedBytes: message)))
        case "/etcdserverpb.KV/Txn":
            if strikes(.refusesBeforeWrite) { return answers.append((tag, [], "14")) }
            let request = try Etcdserverpb_TxnRequest(serializedBytes: message)
            let compare = request.compare[0]
            var response = Etcdserverpb_TxnResponse()
            response.succeeded =
                compare.target == .mod && compare.modRevision == history[compare.key]?.last?.modRevision ?? 0
            if response.succeeded {
                try put(request.success[0].requestPut)
            } else {
                response.responses = [.with { $0.responseRange = range(request.failure[0].requestRange) }]
            }
            response.header.revision = revision
            if strikes(.refusesAfterWrite) { return answers.append((tag, [], "14")) }
            try answer(tag, response)
        default:
            let request = try Etcdserverpb_DeleteRangeRequest(serializedBytes: message)
            history = history.filter { !holds(request.key, request.rangeEnd, $0.key) }
            try answer(tag, Etcdserverpb_DeleteRangeResponse())
        }
    }

    private func holds(_ start: Data, _ end: Data, _ key: Data) -> Bool {
        !key.lexicographicallyPrecedes(start) && key.lexicographicallyPrecedes(end)
    }

    private func put(_ request: Etcdserverpb_PutRequest) throws {
        revision += 1
        let previous = history[request.key]?.last
        var record = Mvccpb_KeyValue()
        (record.key, record.value) = (request.key, request.value)
        (record.modRevision, record.version) = (revision, (previous?.version ?? 0) + 1)
        if !strikes(.forgetsWrite) { history[request.key, default: []].append(record) }
        for (id, watch) in watches.enumerated() where holds(watch.request.key, watch.request.rangeEnd, record.key) {
            var event = Mvccpb_Event.with { $0.kv = record }
            if watch.request.prevKv, let previous, !strikes(.omitsPrevious) { event.prevKv = previous }
            if strikes(.changesEvent) { event.kv.value[9] ^= 1 }
            var response = Etcdserverpb_WatchResponse()
            response.watchID = Int64(id)
            response.events = strikes(.losesEvent) ? [] : strikes(.repeatsEvent) ? [event, event] : [event]
            try answer(watch.tag, response)
        }
    }

    private func range(_ request: Etcdserverpb_RangeRequest) -> Etcdserverpb_RangeResponse {
        let keys =
            request.rangeEnd.isEmpty
            ? [request.key]
            : history.keys.filter { holds(request.key, request.rangeEnd, $0) }
                .sorted { $0.lexicographicallyPrecedes($1) }
        let read = request.revision > 0 && fault != .ignoresRevision ? request.revision : revision
        var response = Etcdserverpb_RangeResponse()
        response.header.revision = revision
        response.kvs = keys.prefix(request.limit > 0 ? Int(request.limit) : 1).compactMap { key in
            fault == .staleRead ? history[key]?.first : history[key]?.last(where: { $0.modRevision <= read })
        }
        response.more = response.kvs.count < keys.count
        response.count = Int64(strikes(.shortCount) ? response.kvs.count : keys.count)
        if strikes(.changesValue) { response.kvs[0].value[9] ^= 1 }
        return response
    }

    func stream(_ path: String, _ messages: [[UInt8]], on connection: Int, tag: Int) throws {
        for message in messages {
            var response = Etcdserverpb_WatchResponse()
            (response.watchID, response.created) = (Int64(watches.count), true)
            watches.append((tag, try Etcdserverpb_WatchRequest(serializedBytes: message).createRequest))
            try answer(tag, response)
        }
    }

    func exchange(until deadline: UInt64, _ handle: (Int, GRPCSession.Answer) throws -> Void) throws {
        time = answers.isEmpty ? deadline : time + 1_000_000
        let due = answers
        answers = []
        for (tag, bytes, status) in due {
            try bytes.withUnsafeBytes { (raw: UnsafeRawBufferPointer) in
                try handle(tag, status.map { .refusal(status: $0, reason: "status \($0)") } ?? .message(raw))
            }
        }
    }
}

@Suite(.shared) struct EtcdLoadTests {
    private let store = MemoryStore()
    private let updates = EtcdPhase(.compareAndSet, .time(warmupSeconds: 0, windowSeconds: 0.02), listsPerSecond: 200)

    /// Two kinds of two pages each.
    private func load(watchers: Int = 4) throws -> EtcdLoad {
        var shape = EtcdShape(keys: 301, clients: 8, codec: KeyValueCodec(seed: 7, valueBytes: 200))
        (shape.kinds, shape.watchers, shape.wantsPrevious) = (2, watchers, true)
        let load = try EtcdLoad(shape) { [store] _ in store }
        try load.createKeys()
        try load.watch()
        return load
    }

    @Test func aGoodStorePassesEveryPhaseAndIsLeftEmpty() throws {
        let load = try load()
        #expect(store.history.count == 301)
        for operation in [EtcdPhase.Operation.put, .compareAndSet, .get, .page, .list] {
            let outcome = try load.run(EtcdPhase(operation, .operations(16)))
            #expect(outcome.calls.counts == OperationCounts(ok: 16))
            #expect(outcome.events.counts.ok == (operation == .put || operation == .compareAndSet ? 32 : 0))
            #expect(outcome.windowSeconds == (operation == .list ? 0.004 : 0.002))
        }
        #expect(try load.run(updates).lists.counts == OperationCounts(ok: 4))
        #expect(load.wrongEvents.count == 0)
        try load.readBack()
        #expect(load.wrongAnswers.count == 0)
        try load.removeKeys()
        #expect(store.history.isEmpty)
    }

    @Test func pacedWritesReachEveryWatcherOfSeveralStreams() throws {
        var edges: [UInt64] = []
        let load = try load(watchers: 250)
        let pace = Pace(arrivals: .uniform, perSecond: 100)
        let outcome = try load.run(EtcdPhase(.put, .time(warmupSeconds: 0.02, windowSeconds: 0.05), pace: pace)) {
            edges.append(store.now())
        }
        #expect(outcome.calls.counts.ok == 5 && outcome.events.counts.ok == 5 * 125 && load.wrongEvents.count == 0)
        #expect(outcome.events.latencies.maximum == 1_000_000)
        #expect(edges.count == 2 && edges[1] - edges[0] == 50_000_000)
    }

    @Test(arguments: [EtcdStoreFault.losesEvent, .repeatsEvent, .omitsPrevious, .changesEvent])
    func aWrongEventIsFound(fault: EtcdStoreFault) throws {
        let load = try load()
        store.fault = fault
        _ = try load.run(updates)
        #expect(load.wrongEvents.count > 0 && load.wrongAnswers.count == 0)
    }

    @Test(arguments: [EtcdStoreFault.shortCount, .staleRead, .ignoresRevision, .changesValue, .forgetsWrite])
    func aWrongAnswerIsFound(fault: EtcdStoreFault) throws {
        let load = try load(watchers: 0)
        store.fault = fault
        _ = try load.run(updates)
        try load.readBack()
        #expect(load.wrongAnswers.count > 0)
    }

    @Test(arguments: [EtcdStoreFault.refusesBeforeWrite, .refusesAfterWrite, .refusesRead])
    func aFailureIsCountedAndNothingIsWrong(fault: EtcdStoreFault) throws {
        let load = try load()
        store.fault = fault
        let outcome = try load.run(updates)
        #expect(outcome.firstError == (fault == .refusesRead ? "status 14" : nil))
        #expect(outcome.calls.counts.retries == (fault == .refusesRead ? 0 : 1) && outcome.calls.counts.unknown == 0)
        #expect(outcome.lists.counts.error == (fault == .refusesRead ? 1 : 0))
        #expect(load.wrongEvents.count == 0)
        try load.readBack()
        #expect(load.wrongAnswers.count == 0)
    }

    @Test(arguments: [(EtcdStoreFault.deniesAll, "status 7"), (.isSilent, "no answer within 10 s")])
    func aStoreThatCannotServeEndsTheLoad(fault: EtcdStoreFault, reason: String) throws {
        let load = try load()
        store.fault = fault
        #expect(throws: LoadGenError.cluster(reason)) { try load.run(updates) }
    }

    @Test(
        arguments: [[0x12, 5, 1], [0x08, 0x80], [0x0F], [0x12] + Array(repeating: 0xFF, count: 9) + [1]] as [[UInt8]])
    func whatIsNotProtobufFails(bytes: [UInt8]) {
        #expect(throws: LoadGenError.self) { try bytes.withUnsafeBytes { try EtcdPage($0).count } }
    }

    @Test func theMessagesOfAStreamMayBeCutAnywhere() throws {
        let bytes: [UInt8] = [0, 0, 0, 0, 2, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 9]
        for cut in 0...bytes.count {
            var (session, messages) = (GRPCSession(), [[UInt8]]())
            _ = try session.open("/a/b", isUnary: false)
            for part in [bytes[..<cut], bytes[cut...]] {
                let frame: [UInt8] = [0, 0, UInt8(part.count), 0, 0, 0, 0, 0, 1] + part
                _ = try frame.withUnsafeBytes { (raw: UnsafeRawBufferPointer) in
                    try session.receive(raw) { _, answer in messages.append(Array(try answer.message())) }
                }
            }
            #expect(messages == [[7, 8], [], [9]])
        }
    }

    /// The same byte names another field once the table has changed.
    @Test func aKnownHeaderBlockIsReadAgainAfterTheTableChanged() throws {
        let name: [UInt8] = [0x40, 11] + Array("grpc-status".utf8)
        let blocks: [[UInt8]] = [name + [1, 48], [0xBE], [0xBE], name + [1, 56], [0xBE]]
        var (session, statuses) = (GRPCSession(), [String]())
        for block in blocks {
            let id = UInt8(try session.open("/a/b", isUnary: true))
            let data: [UInt8] = [0, 0, 5, 0, 0, 0, 0, 0, id, 0, 0, 0, 0, 0]
            let head: [UInt8] = [0, 0, UInt8(block.count), 1, 5, 0, 0, 0, id]
            _ = try (data + head + block).withUnsafeBytes { (raw: UnsafeRawBufferPointer) in
                try session.receive(raw) { _, answer in
                    if case .refusal(let status, _) = answer { statuses.append(status) } else { statuses.append("0") }
                }
            }
        }
        #expect(statuses == ["0", "0", "0", "8", "8"])
    }

    @Test(arguments: [["--keys", "19"], ["--keys", "30"], ["--watchers", "10001"], ["--rate", "fast"]])
    func badOptionsAreRefused(words: [String]) throws {
        var plan = SuitePlan(.kubernetes, seed: 1, command: [])
        let (workload, options) = (try KubernetesOptions.parse(words), try LabOptions.parse([]))
        #expect(throws: LoadGenError.self) { try workload.adjust(&plan, options) }
    }

    @Test func rowsSelectOnePair() throws {
        let works = EtcdPair.Work.allCases.map {
            EtcdPair(work: $0, seconds: 1, isQuick: true).measurement(program: "", server: "")
        }
        let chosen = try BlockOptions.parse(["--rows", "watch"]).choose(among: works) { $0.name }
        #expect(chosen.map(\.name) == ["etcd API watch"])
    }
}
