// The console's bounds and its key listing. Tests/Scripts/check-console checks the page in a browser.
import AccessControl
import Foundation
import KeyValue
import NIOCore
import SimulatedIO
import Storage
import SuiteTraits
import Telemetry
import Testing

@testable import FrontEndKit
@testable import WebConsole

@Suite(.shared) struct ConsoleTests {
    @Test func streamsAreBoundedAndStalledReadersAreClosed() {
        let (streams, closed) = (ConsoleStreams(), Telemetry.Counter())
        let opened = (0...ConsoleStreams.streamsMax).compactMap { _ in streams.open { closed.increment() } }
        for _ in 0...ConsoleStreams.missedEventsMax { streams.send(ByteBuffer()) }
        #expect(closed.value == 0)
        streams.send(ByteBuffer())
        #expect(closed.value == UInt64(ConsoleStreams.streamsMax))
        #expect(opened.count == ConsoleStreams.streamsMax)
        withExtendedLifetime(opened) {}
        let last = streams.open {}
        streams.stop()
        let late = streams.open {}
        #expect(last != nil && late == nil && streams.isEmpty)
    }

    @Test func theLatestSlowRequestsOfClientsAreKept() {
        let metrics = RequestMetrics()
        let put = metrics.operation("Put", of: .resp)
        for milliseconds in UInt64(100)..<160 { put.record(since: 0, .ok, now: milliseconds * 1_000_000) }
        put.record(since: 0, .ok, now: 99_000_000)
        metrics.operation("Status", of: .http).record(since: 0, .ok, now: 500_000_000)
        let wanted: [UInt64] = (110..<160).reversed()
        #expect(metrics.slow.newestFirst.map(\.milliseconds) == wanted)
        #expect(metrics.totals.map(\.counts.last) == [0, 0, 61, 0])
    }

    @Test func keysAreListedInPagesWithoutTheStoresOwn() throws {
        struct Page: Decodable {
            struct Entry: Decodable { let key, value: String }
            let keys: [Entry]
            let next: Data?
        }
        let store = try LSMStore.open(directory: "kv", fileSystem: SimulatedFileSystem(seed: 1), options: LSMOptions())
        defer { store.close() }
        let names = (100..<250).map { "k\($0)" }
        var batch = WriteBatch()
        for key in names.map({ Array($0.utf8) }) + [KeyValueLimits.reservedPrefix + [1]] {
            try batch.put(key: key, value: Array(String(repeating: "€", count: 100).utf8))
        }
        _ = try store.apply(batch, at: LogPosition(index: 1, term: 1))
        func page(_ prefix: String, from start: Data? = nil, _ grants: Grants = .all) throws -> Page {
            let listing = try KeyListing(
                of: SwitchableStore(store), prefix: Array(prefix.utf8), start: Array(start ?? Data()), grants: grants)
            return try JSONDecoder().decode(Page.self, from: Data(listing.json.readableBytesView))
        }
        let first = try page("")
        let second = try page("", from: first.next)
        #expect((first.keys + second.keys).map(\.key) == names)
        #expect(first.keys.first?.value.count == 85)
        #expect(try page("k24", from: first.next).keys.count == 10)
        #expect(try page("k100", .nothing).keys.isEmpty)
    }
}
