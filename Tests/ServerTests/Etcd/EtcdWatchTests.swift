// etcd's Watch stream: its answers and their order, progress, clients that do not read, and permissions.
import AccessControl
import Foundation
import GRPCCore
import NIOEmbedded
import ServerConfig
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import Testing

@testable import EtcdFrontEnd
@testable import FrontEndKit
@testable import KeyValue

@Suite(.shared) struct EtcdWatchTests {
    @Test func requestsAreAnsweredInTheirOrderWithEtcdsIDs() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        try desk.create("a") { $0.watchID = 1 }
        try desk.create("a")
        try desk.create("b", to: "a")
        try desk.create("a") { $0.watchID = 1 }
        try desk.cancel(0)
        try desk.cancel(77)
        try desk.send { _ in }
        try desk.create("")
        try desk.create("a") { $0.watchID = -5 }
        // The engine opens the watches out of order.
        for place in [4, 3, 2, 1] {
            desk.store.work.step(place)
            desk.loop.run()
        }
        #expect(try desk.take().isEmpty)
        #expect(
            try desk.words() == [
                "1@1 created", "0@1 created", "-1@1 created canceled mvcc: watcher range is empty",
                "-1@1 created canceled mvcc: duplicate watch ID provided on the WatchStream", "0@1 canceled",
                "2@1 created", "-5@1 created",
            ])
        desk.store.write(["a"])
        #expect(try desk.words().sorted() == ["-5@2 a:2", "1@2 a:2"])
        #expect(desk.store.watches?.watchCount == 3 && desk.transport.isFlushed)
    }

    @Test func eventsAreWhatTheGeneratedCodeWrites() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        desk.store.write(["a"], valueBytes: 200)
        desk.store.write(["-a"])
        try desk.create("a") { ($0.startRevision, $0.prevKv, $0.watchID) = (2, true, 300) }
        desk.settle()
        let record = Mvccpb_KeyValue.with {
            ($0.key, $0.value) = (Data("a".utf8), Data(repeating: 2, count: 200))
            ($0.createRevision, $0.modRevision, $0.version) = (2, 2, 1)
        }
        var expected = Etcdserverpb_WatchResponse()
        expected.header = .with { ($0.clusterID, $0.memberID, $0.revision, $0.raftTerm) = (11, 12, 3, 13) }
        expected.watchID = 300
        expected.events = [Mvccpb_Event(), Mvccpb_Event()]
        expected.events[0].kv = record
        expected.events[1].type = .delete
        expected.events[1].kv = .with { ($0.key, $0.modRevision) = (Data("a".utf8), 3) }
        expected.events[1].prevKv = record
        let bytes: [UInt8] = try expected.serializedBytes()
        #expect(desk.transport.messages[0]?.last == bytes)
    }

    @Test func filtersLeaveEventsOutAndSendNoEmptyResponse() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        try desk.create("a", to: "\0") { $0.filters = [.noput] }
        try desk.create("a", to: "\0") { $0.filters = [.nodelete] }
        _ = try desk.words()
        desk.store.write(["a"])
        #expect(try desk.words() == ["1@2 a:2"])
        desk.store.write(["-a", "z"])
        #expect(try desk.words() == ["0@3 -a:3", "1@3 z:3"])
    }

    @Test func aStartMayLieInThePastAtTheFloorBelowItOrInTheFuture() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        for _ in 2...4 { desk.store.write(["a"]) }
        desk.store.compact(to: 3)
        for start in [2, -7, 3, 6] as [Int64] { try desk.create("a") { $0.startRevision = start } }
        #expect(
            try desk.words() == [
                "0@4 created", "0@1 canceled floor 3", "1@4 created", "1@1 canceled floor 3", "2@4 created",
                "3@4 created", "2@4 a:3 a:4",
            ])
        try desk.cancel(0)
        try desk.cancel(0)
        try desk.cancel(2)
        #expect(try desk.words() == ["0@4 canceled", "2@4 canceled"])
        for _ in 5...6 { desk.store.write(["a"]) }
        #expect(try desk.words() == ["3@6 a:6"])
    }

    @Test func aRevisionIsSplitOnlyIntoFragmentsThatWereAskedFor() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        try desk.create("a", to: "z") { $0.fragment = true }
        try desk.create("a", to: "z")
        _ = try desk.words()
        desk.allow(1)
        desk.store.write(["a", "b", "c"], valueBytes: 600_000)
        #expect(try desk.words() == ["0@2 a:2 b:2 more"])
        desk.allow(nil)
        #expect(try desk.words() == ["0@2 c:2", "1@2 a:2 b:2 c:2"])
    }

    @Test func progressIsTheStoresRevisionAfterAllEventsAndNeverBeforeAStart() throws {
        let desk = WatchDesk(ringBytes: 1)
        defer { desk.finish() }
        desk.open()
        try desk.askProgress()
        #expect(try desk.words().isEmpty)
        for key in ["a", "b", "b", "b", "b", "a", "b", "b"] { desk.store.write([key]) }
        try desk.create("c")
        try desk.create("a") { $0.startRevision = 2 }
        try desk.askProgress()
        #expect(try desk.words() == ["0@9 created", "1@9 created", "1@5 a:2", "1@9 a:7", "-1@9"])
        try desk.create("a") { ($0.startRevision, $0.progressNotify) = (11, true) }
        try desk.askProgress()
        desk.wait(seconds: 2 * EtcdWatchLimits.noticeSeconds)
        #expect(try desk.words() == ["2@9 created"])
        desk.store.write(["b"])
        try desk.askProgress()
        try desk.askProgress()
        #expect(try desk.words() == ["-1@10", "-1@10"])
    }

    @Test func onlyAnIdleWatchThatAskedGetsNotices() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.open()
        for key in ["a", "b"] { try desk.create(key) { $0.progressNotify = true } }
        try desk.create("c")
        desk.settle()
        desk.store.write(["a"])
        _ = try desk.words()
        desk.wait(seconds: EtcdWatchLimits.noticeSeconds)
        #expect(try desk.words() == ["1@2"])
        desk.wait(seconds: EtcdWatchLimits.noticeSeconds)
        #expect(try desk.words().sorted() == ["0@2", "1@2"])
    }

    @Test(arguments: [false, true]) func watchesOfOneRangeShareTheirBytesAndOneFlush(areBehind: Bool) throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        for _ in 0..<10 {
            let call = desk.open()
            for _ in 0..<10 { try desk.create("a", to: "b", on: call) }
        }
        desk.settle()
        desk.store.write(["a1"], valueBytes: 2048)
        if areBehind {
            // The second change is matched before the watches ask again.
            while desk.store.work.step() {}
            desk.store.write(["a2"], valueBytes: 2048)
        }
        let (flushes, batches) = (desk.transport.flushes, areBehind ? 2 : 1)
        desk.settle()
        let buffers = Set(desk.transport.bodies.map { $0.withUnsafeBytes { Int(bitPattern: $0.baseAddress) } })
        #expect(desk.transport.bodies.count == 100 * batches && buffers.count == batches)
        #expect(desk.transport.flushes - flushes == batches)
    }

    @Test func aClientThatDoesNotReadHoldsLittleAndLearnsThatItsChangesAreGone() throws {
        let desk = WatchDesk(ringBytes: 10_000, heldBytesMax: 5000)
        defer { desk.finish() }
        desk.open()
        for number in 0..<20 { try desk.create("k\(number)") }
        try desk.create("k0", on: desk.open())
        _ = try (desk.words(), desk.words(on: 1))
        desk.allow(0)
        for number in 0..<100 {
            desk.store.write(["k\(number % 20)"], valueBytes: 2000)
            desk.settle()
            #expect(desk.heldBytes < 7100)
        }
        #expect(try desk.words().isEmpty)
        #expect(try desk.words(on: 1).count == 5)
        desk.store.compact(to: 100)
        desk.allow(nil)
        let words = try desk.words()
        #expect(words.prefix(3) == ["0@2 k0:2", "1@3 k1:3", "2@4 k2:4"])
        #expect(words.count == 23 && words.filter { $0.hasSuffix("canceled floor 100") }.count == 20)
        #expect(desk.heldBytes == 0 && desk.store.watches?.watchCount == 1)
    }

    @Test func aStreamThatStaysFullEndsWithAStatusAfterWhichClientsResume() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        for _ in 0..<2 { try desk.create("a", on: desk.open()) }
        desk.settle()
        for call in [0, 1] as [EtcdCallID] { desk.allow(0, on: call) }
        for second in 0...EtcdWatchLimits.stallSecondsMax {
            #expect(desk.ended.isEmpty)
            desk.store.write(["a"])
            if second % 20 == 19 { desk.allow(1, on: 1) }
            desk.settle()
            desk.wait(seconds: 1)
        }
        #expect(desk.ended == [0] && desk.failure()?.code == .unavailable && desk.store.watches?.watchCount == 1)
        desk.streams[1].close()
        #expect(desk.heldBytes == 0)
    }

    @Test func unansweredRequestsPauseTheInput() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        desk.allow(0, on: desk.open())
        var sent = 0
        while desk.streams[0].wantsMessage, sent < 1000 {
            try desk.create("a")
            desk.settle()
            sent += 1
        }
        #expect(sent == EtcdWatchLimits.requestsMax && desk.transport.resumed.isEmpty)
        desk.allow(nil)
        #expect(try desk.words() == (0..<sent).map { "\($0)@1 created" })
        #expect(desk.streams[0].wantsMessage && desk.transport.resumed == [0])
    }

    @Test func onlyAStreamWithHasLeaderEndsWithoutOne() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        try desk.create("a", on: desk.open(["hasleader": "true"]))
        for hasLeader in [false, false, true, false, false] {
            desk.store.node.withLock { $0.hasLeader = hasLeader }
            desk.wait(seconds: 1)
        }
        #expect(desk.ended.isEmpty)
        try desk.create("a", on: desk.open())
        desk.wait(seconds: 5)
        #expect(desk.ended == [0] && desk.failure()?.message == "etcdserver: no leader")
        // The node believes in a leader that does not answer.
        desk.store.node.withLock { $0.hasLeader = true }
        desk.store.hasMajority.store(false, ordering: .relaxed)
        try desk.create("a", on: 1)
        #expect(try desk.words(on: 1) == ["0@1 created", "1@1 created"])
    }

    @Test func aStreamEndsWhenItsNodeStopsItsMessageIsMalformedOrHistoryIsOff() throws {
        let desk = WatchDesk()
        defer { desk.finish() }
        for _ in 0..<3 { try desk.create("a", on: desk.open()) }
        desk.settle()
        desk.streams[0].drain()
        desk.streams[1].receive([0x0A, 0x05, 0x01])
        desk.store.node.withLock { $0.historyFailure = EtcdError.historyIsOff }
        desk.settle()
        try desk.create("a", on: desk.open())
        try desk.create("a", on: desk.open(["strata-history": "optional"]))
        #expect(try desk.words(on: 4) == ["0@1 created"])
        desk.store.watches?.stop()
        desk.settle()
        let codes: [RPCError.Code?] = [.unavailable, .internalError, .unavailable, .failedPrecondition, .unavailable]
        #expect((0..<5).map { desk.failure(of: $0)?.code } == codes)
        #expect(desk.ended.sorted() == [0, 1, 2, 3, 4] && desk.store.watches?.watchCount == 0)
    }

    @Test func permissionsAreCheckedAtTheStartAndForEachBatch() async throws {
        let users = try await FakeUsers()
        let ada = try await users.authenticator().authenticate(
            .password(user: "ada", Array("secret".utf8)), from: RequestOrigin(listener: .grpc))
        let desk = WatchDesk()
        defer { desk.finish() }
        let denied = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        desk.open(as: ada)
        try desk.create("a", to: "b")
        try desk.create("a/", to: "a0")
        try desk.create("a/1")
        #expect(try desk.words() == ["-1@1 created canceled " + denied, "0@1 created", "1@1 created"])
        try users.apply(.setRole(Role(name: "app", permissions: ["read:key:a/1"].compactMap { Permission($0) })))
        desk.store.write(["a/1"])
        #expect(try desk.words().sorted() == ["0@1 canceled " + denied, "1@2 a/1:2"])
        try users.apply(.removeUser(name: "ada"))
        desk.store.write(["a/1"])
        #expect(try desk.words().isEmpty && desk.failure()?.code == .unavailable)
        try desk.create("a/1", on: desk.open(as: ada))
        let signedOut = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
        #expect(try desk.words(on: 1) == ["-1@3 created canceled " + signedOut])
    }
}
