// A node whose users may be outdated acts for nobody. The test plays the controller's majority, and moves the clock.
import AccessControl
import Foundation
import GRPCCore
import NIOPosix
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import RESPFrontEnd

/// Holds a node's questions back while it is cut off.
private final class Majority: Sendable {
    private struct State {
        var now: UInt64 = 1
        var isCut = false
        var questions: [@Sendable (Bool) -> Void] = []
    }

    private let state = Mutex(State())

    var isAsked: Bool { state.withLock { !$0.questions.isEmpty } }

    func lease() -> UsersLease {
        let clock = AccessClock(now: { self.state.withLock { $0.now } })
        return UsersLease(clock: clock, version: { 0 }, hasPeers: { true }) { _, done in
            let isHeld = self.state.withLock { state in
                if state.isCut { state.questions.append(done) }
                return state.isCut
            }
            if !isHeld { done(true) }
        }
    }

    /// Cuts the node off, and lets time pass.
    func cut(for nanoseconds: UInt64 = UsersLease.nanoseconds) {
        state.withLock { state in
            state.isCut = true
            state.now += nanoseconds
        }
    }

    func heal(confirms: Bool = true) {
        let questions = state.withLock { state in
            state.isCut = false
            return exchange(&state.questions, with: [])
        }
        for answer in questions { answer(confirms) }
    }
}

@Suite(.exclusive) struct UsersLeaseTests {
    private let majority = Majority()
    private let store = FakeStore()

    @Test func aLeaseCountsFromTheQuestionAndNotFromTheAnswer() {
        let lease = majority.lease()
        #expect(!lease.isCurrent() && lease.isCurrent())
        majority.cut(for: UsersLease.nanoseconds - 1)
        #expect(lease.isCurrent() && majority.isAsked)
        majority.cut(for: UsersLease.nanoseconds)
        majority.heal()
        #expect(!lease.isCurrent())
    }

    @Test(arguments: [(true, "-NOAUTH"), (false, "-TRYAGAIN")], ["SET a/1 x", "GET a/0"])
    func anOpenRESPConnectionLosesItsRights(outcome: (confirms: Bool, word: String), command: String) async throws {
        let users = try await FakeUsers()
        store.set("a/0", [1])
        let server = try await RESPServer.start(
            host: "127.0.0.1", port: 0, group: .ofTests, layer: store.layer,
            status: FakeNode(), authenticator: users.authenticator(lease: majority.lease()))
        majority.cut()
        let client = try LoopbackClient(port: server.port)
        try await client.send("AUTH \(users.token.text)\r\n\(command)\r\n\(command)\r\n")
        client.closeSending()
        #expect(try await until { majority.isAsked })
        if outcome.confirms { try users.apply(.revokeToken(user: "ada", id: users.token.id)) }
        majority.heal(confirms: outcome.confirms)
        let words = try await client.receiveAll().split(separator: "\r\n").map { String($0.prefix { $0 != " " }) }
        await server.close()
        #expect(words == ["+OK", outcome.word, outcome.word])
        #expect(store.value("a/1") == nil)
    }

    @Test(arguments: ["put", "get", "stream"])
    func aGRPCCallIsJudgedByTheUsersAfterTheCut(call: String) async throws {
        let users = try await FakeUsers()
        let ada: Metadata = ["authorization": "Basic YWRhOnNlY3JldA=="]
        let (key, majority) = (Data("a/1".utf8), majority)
        try await withGRPCServices(FakeBroker(), store, authenticator: users.authenticator(lease: majority.lease())) {
            try await withLoopbackClient(port: $0) { client in
                let keys = Strata_V1_KeyValue.Client(wrapping: client)
                majority.cut()
                var stale = Strata_V1_GetRequest.with { $0.key = key }
                stale.consistency = .stale
                #expect(try await keys.get(stale, metadata: ada).found == false)
                let healing = Task {
                    #expect(try await until { majority.isAsked })
                    try users.apply(.changeUser(name: "ada", password: nil, roles: []))
                    majority.heal()
                }
                let error = await #expect(throws: RPCError.self) {
                    switch call {
                    case "put": _ = try await keys.put(.with { $0.key = key }, metadata: ada)
                    case "get": _ = try await keys.get(.with { $0.key = key }, metadata: ada)
                    default:
                        try await Strata_V1_LogBroker.Client(wrapping: client).produceStream(metadata: ada) {
                            try await $0.write(.with { $0.topic = "orders" })
                        } onResponse: { response in
                            for try await _ in response.messages {}
                        }
                    }
                }
                try await healing.value
                #expect(error?.code == .permissionDenied)
            }
        }
        #expect(store.value("a/1") == nil)
    }
}
