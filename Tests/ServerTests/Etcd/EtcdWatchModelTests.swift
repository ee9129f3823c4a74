// Random watches, writes, room and timing. Whenever a response names a revision, a client could resume after it: so it
// must have exactly the watch's events through that revision by then.
import Base
import Foundation
import NIOCore
import NIOEmbedded
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import EtcdFrontEnd
@testable import KeyValue

/// A client of one stream, which checks all that it is sent.
private struct CheckingClient {
    struct Watch {
        let range: KeyRange
        let omitsDeletes: Bool
        let returnsPrevious: Bool
        /// 0 until a watch from now on is created.
        var start: Int64
        var events: [String] = []
        var position: Int64 = 0
    }

    var unconfirmed: [Watch] = []
    var watches: [Int64: Watch] = [:]
    var progress: [Int64] = []

    mutating func accept(_ response: Etcdserverpb_WatchResponse, _ history: [KeyEvent]) throws {
        let (id, revision) = (response.watchID, response.header.revision)
        let newest = Int64(history.last?.record.modRevision ?? 1)
        try #require(revision > 0 && revision <= newest)
        if response.created {
            var watch = unconfirmed.removeFirst()
            if watch.start == 0 { watch.start = revision + 1 }
            watch.position = watch.start - 1
            let known = watches.updateValue(watch, forKey: id)
            try #require(!response.canceled && known == nil)
        } else if response.canceled {
            if response.compactRevision != 0 { try #require(watches[id]?.position ?? .max < response.compactRevision) }
            watches[id] = nil
        } else if id == -1 {
            progress.append(revision)
            for id in watches.keys { try pass(id, through: revision, history) }
        } else {
            watches[id]?.events += response.events.map { "\(Array($0.kv.key)) \($0.kv.modRevision) \($0.hasPrevKv)" }
            try pass(id, through: revision, history)
        }
    }

    private mutating func pass(_ id: Int64, through revision: Int64, _ history: [KeyEvent]) throws {
        let watch = try #require(watches[id])
        try #require(revision >= watch.position, "watch \(id) would resume too early")
        let expected = history.filter { event in
            let at = Int64(event.record.modRevision)
            return at > watch.position && at <= revision && watch.range.contains(event.record.key)
                && !(watch.omitsDeletes && event.kind == .delete)
        }
        let names = expected.map {
            "\($0.record.key) \($0.record.modRevision) \(watch.returnsPrevious && $0.previous != nil)"
        }
        try #require(watch.events == names, "watch \(id) through \(revision)")
        watches[id]?.events = []
        watches[id]?.position = revision
    }
}

@Suite(.shared) struct EtcdWatchModelTests {
    private static let keys = ["a", "b", "c", "d"]

    @Test(arguments: 1...24 as ClosedRange<UInt64>) func noEventIsLostOrRepeated(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let desk = WatchDesk(
            ringBytes: seed.isMultiple(of: 2) ? 600 : 1 << 20, heldBytesMax: seed.isMultiple(of: 3) ? 0 : 200)
        defer { desk.finish() }
        var clients = [desk.open(), desk.open()].map { _ in CheckingClient() }
        func read() throws {
            for call in clients.indices {
                for response in try desk.take(on: EtcdCallID(call)) {
                    try clients[call].accept(response, desk.store.events)
                }
            }
        }
        for _ in 0..<700 {
            let call = EtcdCallID(random.below(2))
            let (key, now) = (Self.keys[random.below(4)], Int64(desk.store.revision))
            switch random.below(40) {
            case 0:
                let end = ["", "e", "\0"][random.below(3)]
                let watch = CheckingClient.Watch(
                    range: KeyRange(key: Array(key.utf8), rangeEnd: Array(end.utf8)),
                    omitsDeletes: random.chance(1, in: 4), returnsPrevious: random.chance(1, in: 2),
                    start: random.chance(1, in: 2) ? 0 : max(now + 3 - Int64(random.below(30)), 1))
                clients[Int(call)].unconfirmed.append(watch)
                try desk.create(key, to: end, on: call) {
                    ($0.startRevision, $0.prevKv, $0.progressNotify) = (watch.start, watch.returnsPrevious, true)
                    $0.filters = watch.omitsDeletes ? [.nodelete] : []
                }
            case 1: if random.chance(1, in: 2) { try desk.cancel(Int64(random.below(8)), on: call) }
            case 2: if random.chance(1, in: 4) { desk.store.compact(to: UInt64(max(now - 20, 1))) }
            case 3: desk.loop.advanceTime(by: .seconds(2))
            case 4...5: try desk.askProgress(on: call)
            case 6...10: desk.allow(random.below(6), on: call)
            case 11...17:
                let changed = Self.keys.filter { $0 == key || random.chance(1, in: 5) }
                desk.store.write(changed.map { desk.store.has($0) && random.chance(1, in: 3) ? "-" + $0 : $0 })
            case 18...26: desk.loop.run()
            default: desk.store.work.step(random.below(3))
            }
            try read()
        }
        // The store passes every start, and then all watches must arrive at its revision.
        for key in Self.keys { desk.store.write([key]) }
        for call in [0, 1] as [EtcdCallID] {
            clients[Int(call)].unconfirmed.append(
                CheckingClient.Watch(range: .key([122]), omitsDeletes: false, returnsPrevious: false, start: 0))
            try desk.create("z", on: call)
            desk.allow(nil, on: call)
            try desk.askProgress(on: call)
        }
        desk.settle()
        try read()
        for client in clients {
            #expect(client.unconfirmed.isEmpty && client.progress.last == Int64(desk.store.revision))
        }
        #expect(desk.ended.isEmpty && desk.heldBytes == 0 && desk.transport.isFlushed)
        #expect(desk.store.watches?.watchCount == clients[0].watches.count + clients[1].watches.count)
    }

    @Test func progressIsAnsweredWhileWritesNeverPause() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        for key in Self.keys { try desk.create(key) }
        _ = try desk.words()
        var answers = 0
        for turn in 0..<200 {
            desk.store.write([Self.keys[turn % 4]])
            if turn.isMultiple(of: 20) { try desk.askProgress() }
            desk.allow(2)
            desk.store.work.step()
            desk.loop.run()
            answers += try desk.take().count { $0.watchID == -1 }
        }
        #expect(answers == 10)
    }
}
