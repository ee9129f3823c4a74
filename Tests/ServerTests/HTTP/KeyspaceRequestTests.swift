// What the routes below `/v1` make of queries, headers and bodies, and the text of a watch.
import KeyValue
import NIOCore
import SuiteTraits
import Testing

@testable import HTTPFrontEnd
@testable import ServerCommands

@Suite(.shared) struct KeyspaceRequestTests {
    private func query(_ text: String) throws -> QueryParameters { try #require(QueryParameters(text)) }

    private func transaction(_ json: String) throws -> KeyTransaction {
        try TransactionBody.transaction(
            HTTPBody(
                ByteBuffer(string: json), known: TransactionBody.names, example: "", beside: nil, isOptional: false))
    }

    @Test(arguments: [
        "", "prefix=", "prefixBase64=", "from=", "from=a", "to=z", "from=&to=z", "from=a&to=", "from=b&to=a",
    ])
    func aMissingBoundDeletesNothing(text: String) throws {
        let fields = try query(text)
        #expect(throws: HTTPProblem.self) { try fields.rangeToDelete() }
    }

    @Test func aCursorStaysInItsRange() throws {
        #expect(try query("cursor=YWI").page(of: .prefix([97])).range == .span(from: [97, 98], to: [98]))
        let foreign = try query("cursor=Yg")
        #expect(throws: HTTPProblem.self) { try foreign.page(of: .prefix([97])) }
    }

    @Test func aTimeToLiveIsRoundedUp() throws {
        for (text, milliseconds) in [("30", 30_000), ("1.5s", 1500), ("1us", 1), ("2h", 7_200_000)] as [(String, Int64)]
        {
            #expect(try query("ttl=\(text)").put(key: [1], value: []).expiry == .after(milliseconds: milliseconds))
        }
        for text in ["", "0", "-1", "soon", "99999999999999999999999"] {
            let fields = try query("ttl=\(text)")
            #expect(throws: HTTPProblem.self) { try fields.put(key: [1], value: []) }
        }
    }

    @Test func aTransactionIsReadStrictly() throws {
        let read = try transaction(
            #"{"if":[{"keyBase64":"/w==","exists":false},{"key":"a","modRevision":7,"is":"less"}],"#
                + #""then":[{"op":"put","key":"a","value":"","lease":"9007199254740993"}],"#
                + #""else":[{"op":"delete","prefix":"a"}]}"#)
        let wanted = KeyTransaction(
            if: [
                KeyComparison(.key([255]), .equal, .modRevision(0)), KeyComparison(.key([97]), .less, .modRevision(7)),
            ],
            then: [.put(KeyPut(key: [97], value: [], lease: 9_007_199_254_740_993))], else: [.delete(.prefix([97]))])
        #expect(read == wanted)
        for json in [
            #"{"if":[{"key":"a"}]}"#, #"{"if":[{"key":"a","value":"x","version":1}]}"#, #"{"if":{}}"#,
            #"{"then":[{"op":"delete"}]}"#, #"{"then":[{"op":"put","key":"a","value":"x","tll":1}]}"#, #"{"then":[1]}"#,
        ] {
            #expect(throws: HTTPProblem.self, "\(json)") { try transaction(json) }
        }
    }

    @Test func onlyATransactionThatCannotWriteGetsPages() throws {
        let get = #"{"op":"get","prefix":"a"}"#
        let reading = try transaction(#"{"then":[\#(get)]}"#)
        #expect(reading == KeyTransaction(then: [.range(RangeQuery(.prefix([97]), limit: 100))]))
        let writing = try transaction(
            #"{"then":[\#(get),{"op":"get","prefix":"a","limit":3}],"else":[{"op":"delete","prefix":"a"}]}"#)
        #expect(writing.isWhole)
        #expect(writing.success == [.range(RangeQuery(.prefix([97]))), .range(RangeQuery(.prefix([97]), limit: 3))])
    }

    /// The stream breaks after each byte in turn. The next one has the events of a revision in another order.
    @Test func aWatchResumesAnywhere() throws {
        let changes = [("a", 5), ("c", 6), ("a", 6), ("b", 6), ("a", 8), ("b", 8)].map {
            (key: String, revision: UInt64) in
            KeyEvent(.put, KeyRecord(key: Array(key.utf8), value: [10, 255], modRevision: revision))
        }
        func stream(from start: WatchText.Start, _ events: [KeyEvent]) -> [UInt8] {
            var text = WatchText(from: start)
            let ready = text.position(named: "ready")
            let batch = WatchBatch(events: events.filter { $0.record.modRevision >= start.revision }, revision: 9)
            return [ready, text.events(of: batch), text.position(named: "progress")].flatMap(\.readableBytesView)
        }
        func parsed(_ bytes: some Sequence<UInt8>) -> [EventStreamParser.Event] {
            var parser = EventStreamParser()
            return parser.events(in: bytes) ?? []
        }
        let whole = stream(from: WatchText.Start(revision: 5), changes)
        #expect(parsed(whole).map(\.id) == ["4", "5", "6.1", "6.2", "6", "8.1", "8", "9"])
        for cut in whole.indices {
            let before = parsed(whole[..<cut])
            let start = try WatchText.start(after: before.last?.id ?? "4")
            let after = parsed(stream(from: start, changes.reversed()))
            #expect(after.first?.id == before.last?.id ?? "4")
            #expect((before + after).filter { $0.name == "put" } == parsed(whole).filter { $0.name == "put" })
        }
        for id in ["x", "1.", "1.0", "0.1", "1.2.3", "\(UInt64.max)"] {
            #expect(throws: HTTPProblem.self) { try WatchText.start(after: id) }
        }
    }
}
