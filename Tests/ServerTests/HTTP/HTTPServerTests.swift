// The HTTP front end over a real socket, byte for byte: the commands of the README, every status code, odd keys and
// values, and broken requests.
import BuildInfo
import Cluster
import Foundation
import HTTPTypes
import Hummingbird
import KeyValue
import Logging
import NIOPosix
import Raft
import ServiceLifecycle
import SuiteTraits
import Synchronization
import Telemetry
import Testing

@testable import FrontEndKit
@testable import HTTPFrontEnd
@testable import ServerConfig

@Suite(.exclusive) struct HTTPServerTests {
    struct Answer: Equatable {
        var status: Int
        var body: String
    }

    /// Runs a test against a listener of its own.
    private func withServer(
        _ store: FakeStore = FakeStore(), node: FakeNode = FakeNode(), requests: RequestMetrics = RequestMetrics(),
        routes: [(HTTPRouteTable) -> Void] = [], _ body: (Int) async throws -> Void
    ) async throws {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let group = MultiThreadedEventLoopGroup.singleton
        let (ports, port) = AsyncStream<Int>.makeStream()
        let server = HTTPServer(
            address: ListenAddress(host: "127.0.0.1", port: 0), layer: store.layer, node: node,
            hashes: .running(FakeHashes()),
            cluster: BusyCluster(), group: group, logger: logger,
            authenticator: .off, routes: routes, requests: requests, metrics: { "strata_up 1\n" },
            onListening: { port.yield($0) })
        let services = ServiceGroup(configuration: .init(services: [server], logger: logger))
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { try await services.run() }
            for await number in ports {
                try await body(number)
                break
            }
            await services.triggerGracefulShutdown()
            try await tasks.waitForAll()
        }
    }

    /// Sends one request on a new connection and returns the raw answer.
    private func raw(
        _ port: Int, _ method: String, _ path: String, _ body: [UInt8], fields: String = ""
    ) async throws -> String {
        let client = try LoopbackClient(port: port)
        let head = "\(method) \(path) HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\(fields)"
        try await client.send(Array("\(head)Content-Length: \(body.count)\r\n\r\n".utf8) + body)
        return try await client.receiveAll()
    }

    private func ask(_ port: Int, _ method: String, _ path: String, _ body: String = "") async throws -> Answer {
        let text = try await raw(port, method, path, Array(body.utf8))
        let parts = text.split(separator: "\r\n\r\n", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, let status = Int(text.dropFirst("HTTP/1.1 ".count).prefix(3)) else {
            throw LoopbackError(description: "no HTTP answer: \(text.debugDescription)")
        }
        return Answer(status: status, body: String(parts[1]))
    }

    @Test func theCommandsOfTheReadme() async throws {
        try await withServer { port in
            var answer = try await ask(port, "POST", "/set", #"{"key":"name","value":"x"}"#)
            #expect(answer == Answer(status: 200, body: #"{"success":true,"index":1}"#))
            answer = try await ask(port, "GET", "/get?key=name")
            #expect(answer == Answer(status: 200, body: #"{"key":"name","value":"x","found":true}"#))
            answer = try await ask(port, "GET", "/put?key=hello&val=world")
            #expect(answer == Answer(status: 200, body: #"{"success":true,"index":2}"#))
            answer = try await ask(port, "GET", "/get?key=hello&consistency=stale")
            #expect(answer == Answer(status: 200, body: #"{"key":"hello","value":"world","found":true}"#))
            answer = try await ask(port, "POST", "/delete", #"{"key":"hello"}"#)
            #expect(answer == Answer(status: 200, body: #"{"success":true,"index":3}"#))
            answer = try await ask(port, "DELETE", "/delete?key=name")
            #expect(answer == Answer(status: 200, body: #"{"success":true,"index":4}"#))
            answer = try await ask(port, "GET", "/get?key=name")
            #expect(answer == Answer(status: 404, body: #"{"key":"name","value":"","found":false}"#))
            answer = try await ask(port, "GET", "/status")
            #expect(
                answer.body
                    == #"{"nodeId":"node1","state":"leader","term":3,"commitIndex":17,"logLength":18,"leader":"node1","#
                    + #""isLeader":true,"version":"\#(StrataVersion.number)","commit":"\#(StrataVersion.commit)""#
                    + #","featureLevel":0,"disk":"enough"}"#
            )
            answer = try await ask(port, "GET", "/health")
            #expect(answer == Answer(status: 200, body: #"{"status":"ok"}"#))
            let metrics = try await raw(port, "GET", "/metrics", [])
            #expect(metrics.lowercased().contains("content-type: text/plain; version=0.0.4; charset=utf-8\r\n"))
            #expect(metrics.hasSuffix("\r\n\r\nstrata_up 1\n"))
        }
    }

    @Test func oddKeysAndValuesSurvive() async throws {
        let store = FakeStore()
        try await withServer(store) { port in
            var answer = try await ask(port, "PUT", "/put?key=a%20b%26%3D+c&val=%2B%25")
            #expect(answer.status == 200)
            #expect(store.value("a b&= c") == Array("+%".utf8))
            answer = try await ask(port, "GET", "/get?key=a%20b%26%3D+c")
            #expect(answer.body == #"{"key":"a b&= c","value":"+%","found":true}"#)

            answer = try await ask(port, "POST", "/set", #"{"key":"q","value":"\"\\\n\u0001é𝄞"}"#)
            #expect(store.value("q") == Array("\"\\\n\u{1}é𝄞".utf8))
            answer = try await ask(port, "GET", "/get?key=q")
            #expect(answer.body == #"{"key":"q","value":"\"\\\n\u0001é𝄞","found":true}"#)

            answer = try await ask(port, "GET", "/put?key=%FF&val=%FE%00")
            answer = try await ask(port, "GET", "/get?key=%ff")
            #expect(answer.body == #"{"keyBase64":"/w==","valueBase64":"/gA=","found":true}"#)
            answer = try await ask(port, "POST", "/set", #"{"key":"b","valueBase64":"/gA="}"#)
            #expect(store.value("b") == [0xFE, 0])
            answer = try await ask(port, "GET", "/put?key=empty&val=")
            #expect(answer.status == 200 && store.value("empty") == [])
        }
    }

    @Test(arguments: [
        ("POST", "/set", "{", 400, "the body is not JSON"),
        ("POST", "/set", "", 400, "the body is not JSON"),
        ("POST", "/set", "[1]", 400, "JSON object"),
        ("POST", "/set", #"{"key":"a"}"#, 400, "'value' is missing"),
        ("POST", "/set", #"{"value":"a"}"#, 400, "'key' is missing"),
        ("POST", "/set", #"{"key":1,"value":"a"}"#, 400, "'key' must be a string"),
        ("POST", "/set", #"{"key":"a","valueBase64":"?"}"#, 400, "not base64"),
        ("POST", "/set", #"{"key":"","value":"a"}"#, 400, "the key is empty"),
        ("GET", "/get", "", 400, "'key' is missing"),
        ("GET", "/get?key=", "", 400, "the key is empty"),
        ("GET", "/get?key=a&consistency=fresh", "", 400, "'fresh' is not a consistency level"),
        ("GET", "/get?key=%4", "", 400, "broken percent escape"),
        ("GET", "/get?key=%zz", "", 400, "broken percent escape"),
        ("GET", "/put?key=a", "", 400, "'val' is missing"),
        ("DELETE", "/delete", "", 400, "the body is not JSON"),
        ("DELETE", "/get?key=a", "", 405, "use GET"),
        ("GET", "/set", "", 405, "use POST"),
        ("GET", "/", "", 404, "nothing at this path"),
        ("GET", "/get/", "", 400, "'key' is missing"),
        ("GET", "/get/a", "", 404, "nothing at this path"),
        ("DELETE", "/cluster", "", 405, "use GET, HEAD"),
        ("PROPFIND", "/get", "", 501, "no method PROPFIND"),
        ("GET", "/get?key=busy", "", 503, "no quorum"),
        ("GET", "/put?key=lost&val=1", "", 504, "may have been applied"),
        ("GET", "/put?key=disk&val=1", "", 500, "fsync failed"),
    ])
    func problems(_ method: String, _ path: String, _ body: String, _ status: Int, _ words: String) async throws {
        let store = FakeStore()
        store.fail("busy", with: .unavailable("no quorum"))
        store.fail("lost", with: .unknown("the leader changed"))
        store.fail("disk", with: .storage("fsync failed"))
        try await withServer(store) { port in
            let answer = try await ask(port, method, path, body)
            #expect(answer.status == status)
            #expect(answer.body.hasPrefix(#"{"success":false,"error":""#) && answer.body.contains(words))
        }
    }

    @Test func whatIsTooLongIsRefused() async throws {
        try await withServer { port in
            let key = String(repeating: "k", count: KeyValueLimits.keyBytesMax + 1)
            var answer = try await ask(port, "POST", "/set", #"{"key":"\#(key)","value":"x"}"#)
            #expect(answer.status == 413)
            // The request is refused by its announced length, before any of its body is read.
            let client = try LoopbackClient(port: port)
            try await client.send(
                "POST /set HTTP/1.1\r\nHost: localhost\r\nContent-Length: \(HTTPRoutes.bodyBytesMax + 1)\r\n\r\n")
            let head = try await client.receive("HTTP/1.1 413".utf8.count)
            #expect(String(decoding: head, as: UTF8.self) == "HTTP/1.1 413")
            answer = try await ask(port, "GET", "/health")
            #expect(answer.status == 200)
        }
    }

    @Test func anUnhealthyNodeSaysWhy() async throws {
        let node = FakeNode()
        node.change {
            $0.isHealthy = false
            $0.isLeader = false
            $0.leader = nil
            $0.problem = "no leader is known"
        }
        try await withServer(node: node) { port in
            var answer = try await ask(port, "GET", "/health")
            #expect(answer == Answer(status: 503, body: #"{"status":"unavailable","error":"no leader is known"}"#))
            answer = try await ask(port, "GET", "/status")
            #expect(answer.body.contains(#""leader":"","isLeader":false"#))
            // The node is still alive, so a liveness probe must not restart it.
            #expect(try await ask(port, "GET", "/readyz").status == 503)
            #expect(try await ask(port, "HEAD", "/readyz") == Answer(status: 503, body: ""))
            #expect(try await ask(port, "GET", "/healthz") == Answer(status: 200, body: #"{"status":"ok"}"#))
            #expect(try await ask(port, "HEAD", "/healthz") == Answer(status: 200, body: ""))
        }
    }

    @Test func aNodeThatLagsIsHealthyButNotReady() async throws {
        let node = FakeNode()
        node.change { $0.lag = "it lags" }
        try await withServer(node: node) { port in
            let answer = try await ask(port, "GET", "/readyz")
            #expect(answer == Answer(status: 503, body: #"{"status":"unavailable","error":"it lags"}"#))
            #expect(try await ask(port, "GET", "/health").status == 200)
            node.change { $0.lag = nil }
            #expect(try await ask(port, "GET", "/readyz").status == 200)
        }
    }

    @Test func requestsAreCountedByOutcome() async throws {
        let store = FakeStore()
        store.fail("busy", with: .notLeader(leader: nil))
        store.fail("lost", with: .unknown("nobody answered"))
        let requests = RequestMetrics()
        try await withServer(store, requests: requests) { port in
            for path in ["/put?key=a&val=1", "/put?key=busy&val=1", "/put?key=lost&val=1", "/put?key=a", "/get?key=b"] {
                _ = try await ask(port, "GET", path)
            }
            _ = try await ask(port, "GET", "/nothing")
        }
        var text = PrometheusText()
        requests.write(to: &text)
        let lines = text.text.split(separator: "\n")
        for (api, outcome) in [
            ("Put", "ok"), ("Put", "unavailable"), ("Put", "failed"), ("Put", "rejected"), ("Get", "ok"),
            ("Unknown", "rejected"),
        ] {
            let sample = #"strata_requests_total{api="\#(api)",protocol="http",outcome="\#(outcome)"} 1"#
            #expect(lines.contains { $0 == sample }, "\(sample)")
        }
        #expect(lines.contains(#"strata_request_seconds_count{api="Put",protocol="http"} 4"#))
        #expect(lines.contains(#"strata_connections_opened_total{protocol="http"} 6"#))
        #expect(!text.text.contains(#"api="Increment""#), "what nobody asked for has no series")
    }

    @Test func aClientsTraceGoesOn() async throws {
        let spans = try await withTraceFile { file, _ in
            try await withServer(requests: RequestMetrics(tracer: file)) { port in
                let client = try LoopbackClient(port: port)
                try await client.send(
                    "GET /put?key=a&val=1 HTTP/1.1\r\nHost: localhost\r\nTraceparent: \(exampleTraceparent)\r\n"
                        + "Connection: close\r\n\r\n")
                #expect(try await client.receiveAll().hasPrefix("HTTP/1.1 200"))
                _ = try await ask(port, "GET", "/get?key=a")
            }
        }
        #expect(spans.map(\.name) == ["commit", "Put"] && spans.allSatisfy { $0.traceId == exampleTrace }, "\(spans)")
        let request = try #require(spans.last)
        #expect(request.parentSpanId == exampleSpan && request.kind == 2 && spans[0].parentSpanId == request.spanId)
        let attributes = request.attributes.map { "\($0.key)=\($0.value.stringValue ?? "")" }
        #expect(attributes == ["strata.outcome=ok", "strata.protocol=http"])
    }

    @Test func aRetryIsAskedForWhenNothingWasWritten() async throws {
        let store = FakeStore()
        store.fail("busy", with: .notLeader(leader: nil))
        try await withServer(store) { port in
            let answer = try await raw(port, "GET", "/put?key=busy&val=1", [])
            #expect(answer.hasPrefix("HTTP/1.1 503") && answer.lowercased().contains("retry-after: 1\r\n"))
        }
    }

    @Test(arguments: ["Sec-Fetch-Site: none", "Sec-Fetch-Site: same-origin", "User-Agent: Mozilla/5.0 (X11)"])
    func aBrowserWritesOnlyByTheButton(field: String) async throws {
        try await withServer { port in
            // The value begins with a combining mark after its `<`.
            let query = "?key=%3Cb%3E&val=%3C%CC%B8i%26%0A"
            let page = try await raw(port, "GET", "/put" + query, [], fields: field + "\r\n")
            #expect(page.hasPrefix("HTTP/1.1 403") && page.contains(#"<form method="post"><button>"#), "\(page)")
            #expect(page.contains(">&#60;b&#62;</pre>") && page.contains(">&#60;\u{338}i&#38;\\n</pre>"), "\(page)")
            #expect(page.contains("frame-ancestors 'none'"))
            for path in ["//put", "/put/"] { _ = try await raw(port, "GET", path + query, [], fields: field + "\r\n") }
            #expect(try await ask(port, "GET", "/get?key=%3Cb%3E").status == 404)

            let pressed = try await raw(
                port, "POST", "/put" + query, [], fields: field + "\r\nOrigin: http://localhost\r\n")
            #expect(pressed.hasPrefix("HTTP/1.1 200"), "\(pressed)")
            #expect(try await ask(port, "GET", "/get?key=%3Cb%3E").status == 200)
        }
    }

    @Test(arguments: ["User-Agent: curl/8.14.1", "User-Agent: Mozilla/5.0 PowerShell/7.5", "Sec-Fetch-Mode: cors"])
    func aProgramWritesByGet(field: String) async throws {
        try await withServer { port in
            let answer = try await raw(port, "GET", "/put?key=a&val=b", [], fields: field + "\r\n")
            #expect(answer.hasSuffix(#"{"success":true,"index":1}"#), "\(answer)")
        }
    }

    @Test func aTakenPortIsNamed() async throws {
        try await withServer { port in
            let group = MultiThreadedEventLoopGroup.singleton
            let second = HTTPServer(
                address: ListenAddress(host: "127.0.0.1", port: port), layer: FakeStore().layer, node: FakeNode(),
                hashes: .running(FakeHashes()),
                cluster: BusyCluster(), group: group, logger: Logger(label: "test"),
                authenticator: .off, metrics: { "" })
            let error = await #expect(throws: CommandError.self) { try await second.run() }
            #expect(error?.description.contains("127.0.0.1:\(port): Address already in use") == true)
        }
    }

    @Test func sessions() async throws {
        let store = FakeStore()
        store.fail("over", with: .invalid(.sessionExpired, "session 1 is over"))
        try await withServer(store) { port in
            let opened = try await ask(port, "POST", "/session")
            #expect(opened == Answer(status: 200, body: #"{"success":true,"client":77}"#))
            let path = "/increment?key=n&by=-5&client=77&sequence=2&acknowledged=1"
            let added = try await ask(port, "POST", path)
            #expect(added == Answer(status: 200, body: #"{"success":true,"value":-5}"#))
            let requests: [(String, String, String, Int)] = [
                ("POST", "/set", #"{"key":"a","value":"b","client":77,"sequence":3}"#, 200),
                ("GET", "/put?key=a&val=b&client=77&sequence=4", "", 200),
                ("DELETE", "/delete?key=a&client=77&sequence=5", "", 200),
                ("POST", "/delete", #"{"key":"a","client":77,"sequence":6}"#, 200),
                ("DELETE", "/session?client=77", "", 200), ("DELETE", "/session", "", 400),
                ("PUT", "/put?key=a&val=b&client=77", "", 400), ("PUT", "/increment?key=n&by=x", "", 400),
                ("PUT", "/put?key=over&val=1&client=1&sequence=1", "", 410),
            ]
            for (method, path, body, status) in requests {
                let answer = try await ask(port, method, path, body)
                #expect(answer.status == status, "\(method) \(path): \(answer)")
            }
            let sent = store.sequences.map { [$0.client, $0.sequence, $0.acknowledged] }
            #expect(sent == [[77, 2, 1], [77, 3, 0], [77, 4, 0], [77, 5, 0], [77, 6, 0], [1, 1, 0]])
            let wrong = try await ask(port, "POST", "/set", #"{"key":"a","value":"b","client":"x","sequence":3}"#)
            #expect(wrong.body.contains("must be a number"))
        }
    }

    @Test(arguments: ["/increment?key=n", "/delete?key=n", "/put?key=n&val=1"])
    func aSessionInTheBodyGoesWithAKeyInTheQuery(path: String) async throws {
        let store = FakeStore()
        try await withServer(store) { port in
            _ = try await ask(port, "POST", path, #"{"client":77,"sequence":1}"#)
            _ = try await ask(port, "POST", path + "&acknowledged=1", #"{"client":77,"sequence":2}"#)
        }
        let sent = store.sequences.map { [$0.client, $0.sequence, $0.acknowledged] }
        #expect(sent == [[77, 1, 0], [77, 2, 1]])
    }

    @Test(arguments: [
        ("POST", "/increment?key=n", #"{"by":5}"#, 200, #""value":5"#),
        ("POST", "/increment?by=2", #"{"key":"n","by":5}"#, 400, "'by' appears twice"),
        ("POST", "/delete?key=a", #"{"key":"b"}"#, 400, "'key' appears twice"),
        ("POST", "/delete?key=a", #"{"keyBase64":"Yg=="}"#, 400, "not both"),
        ("POST", "/get?key=a", #"{"consistency":"fresh"}"#, 400, "not a consistency level"),
        ("PUT", "/put?key=a&val=b", #"{"ttl":5}"#, 400, "'ttl' is not known"),
        ("POST", "/session", #"{"ttl":5}"#, 400, "'ttl' is not known"),
        ("POST", "/session", "{}", 200, "77"),
        ("DELETE", "/session?client=77", #"{"client":78}"#, 400, "'client' is not known"),
        ("POST", "/cluster/transfer?group=keyvalue", #"{"to":"node2"}"#, 400, "no query"),
        ("POST", "/cluster/members?role=learner", #"{"name":"node4"}"#, 400, "no query"),
        ("DELETE", "/cluster/members/node2?dryRun=1", "", 400, "no query"),
        ("DELETE", "/cluster/members/node2", #"{"dryRun":1}"#, 400, "'dryRun' is not known"),
        ("DELETE", "/cluster/members/node2", "", 503, "busy"),
        ("DELETE", "/cluster/members/node2?force=true", "", 503, "busy"),
        ("DELETE", "/cluster/members/node2?force=perhaps", "", 400, "force=true"),
    ])
    func inputIsUsedOrRefused(_ method: String, _ path: String, _ body: String, _ status: Int, _ words: String)
        async throws
    {
        try await withServer { port in
            let answer = try await ask(port, method, path, body)
            #expect(answer.status == status && answer.body.contains(words), "\(answer)")
        }
    }

    @Test func aMissingResourceIsCountedAsRejected() async throws {
        let requests = RequestMetrics()
        let missing: HTTPRoutes.Answer = { _, _ in throw HTTPProblem(status: .notFound, message: "no such thing") }
        let route: (HTTPRouteTable) -> Void = { $0.add("/thing", $0.operations.admin, [([.get], .anybody, missing)]) }
        try await withServer(requests: requests, routes: [route]) { port in
            let answer = try await ask(port, "GET", "/thing")
            #expect(answer.status == 404)
        }
        var text = PrometheusText()
        requests.write(to: &text)
        #expect(text.text.contains(#"strata_requests_total{api="Admin",protocol="http",outcome="rejected"} 1"#))
    }

    @Test func hashes() async throws {
        try await withServer { port in
            let state = try await ask(port, "GET", "/hash?group=kv&index=9")
            #expect(
                state.body
                    == #"{"group":"kv","applied":9,"hash":"0000000000000abc","sessions":"0000000000000def","keys":2}"#)
            let log = try await ask(port, "GET", "/hash?group=partition-16&from=3")
            #expect(log.body == #"{"group":"partition-16","applied":7,"hash":"0000000000000abc","first":3}"#)
            let cleaned = try await ask(port, "GET", "/hash?group=partition-17")
            #expect(cleaned.body.hasSuffix(#""first":1,"round":{"end":40,"tombstonesEnd":25}}"#))
            let requests = [
                ("GET", "/hash?group=controller", 503), ("GET", "/hash?group=nobody", 400),
                ("GET", "/hash?index=x", 400), ("POST", "/hash", 405),
            ]
            for (method, path, status) in requests {
                let answer = try await ask(port, method, path)
                #expect(answer.status == status, "\(method) \(path): \(answer)")
            }
        }
    }
}
