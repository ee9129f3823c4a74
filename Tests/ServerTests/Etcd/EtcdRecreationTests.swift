// A transaction that deletes a range without an end and puts a key of it, against a real store.
import Foundation
import SteppedNodes
import StrataProtocol
import SuiteTraits
import SwiftProtobuf
import Testing

@testable import EtcdFrontEnd
@testable import KeyValue

@Suite(.shared) struct EtcdRecreationTests {
    private func watch(_ etcd: SteppedEtcd, from revision: Int64, withPrevious: Bool) throws -> EtcdCallID {
        let id = etcd.begin(.watch)
        etcd.run(milliseconds: 10)
        let request = Etcdserverpb_WatchRequest.with {
            $0.createRequest.key = Data("a".utf8)
            $0.createRequest.startRevision = revision
            $0.createRequest.prevKv = withPrevious
        }
        try etcd.send(request, on: id)
        etcd.run(milliseconds: 100)
        return id
    }

    @Test(arguments: [false, true]) func watchersGetTheDeletionAndThePut(withPrevious: Bool) throws {
        let etcd = try SteppedEtcd()
        let first = try etcd.put("a", "old").header.revision
        let live = try watch(etcd, from: 0, withPrevious: withPrevious)
        #expect(try etcd.failure(.txn, Etcdserverpb_TxnRequest(then: [.deleting("a", "\0"), .putting("a")])) == nil)
        try etcd.put("a", "new")
        let late = try watch(etcd, from: first + 1, withPrevious: withPrevious)
        // Without the changes in memory, a watch reads the stored history.
        etcd.node.keys.watches?.ring.reset(to: UInt64(first + 2))
        let stored = try watch(etcd, from: first + 1, withPrevious: withPrevious)
        for id in [live, late, stored] {
            let events = try (etcd.transport.messages[id] ?? []).flatMap {
                try Etcdserverpb_WatchResponse(serializedBytes: $0).events
            }
            #expect(events.map(\.type) == [.delete, .put, .put])
            #expect(events.map(\.kv.modRevision) == [first + 1, first + 1, first + 2])
            let previous = events.map { String(decoding: $0.prevKv.value, as: UTF8.self) }
            #expect(previous == (withPrevious ? ["old", "", "v"] : ["", "", ""]))
        }
    }
}
