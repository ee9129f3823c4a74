// Answers ordinary requests for keys on the event loop, without a task. It gives everything else back for Hummingbird,
// also every request with a mistake: so an error's wording exists once.
import Cluster
import FrontEndKit
import Glibc
import HTTPTypes
import KeyValue
import NIOCore
import NIOHTTPTypes
import ServerConfig
import Tracing

/// The requests for keys of one connection, one at a time. It lives on the connection's event loop.
final class DirectKeyRoutes {
    /// The largest body that is parsed on the event loop. A task parses a larger one.
    static let bodyBytesMax = 64 * 1024

    /// A request whose head is that of an ordinary request for keys.
    private struct Arrival {
        let head: HTTPRequest
        let route: KeyRoute
        let query: String?
        let caller: Caller
        var body = ByteBuffer()
    }

    private let requests: KeyDispatcher
    private let operations: KeyMetrics
    private let authenticator: Authenticator
    private let connection: AcceptedConnection

    /// Nil once the connection is closed.
    private var dispatcher: RouteDispatcher?
    private var arrival: Arrival?
    /// The operation that the request layer has, and its answer until that is written.
    private var running: KeyOperation?
    private var answer: JSONAnswer?
    private var date = DateField()

    init(requests: KeyDispatcher, operations: KeyMetrics, authenticator: Authenticator, connection: AcceptedConnection)
    {
        self.requests = requests
        self.operations = operations
        self.authenticator = authenticator
        self.connection = connection
    }

    var isBusy: Bool { running != nil }

    func open(in dispatcher: RouteDispatcher) { self.dispatcher = dispatcher }

    func close() { dispatcher = nil }

    /// False if the request is for Hummingbird.
    func begin(_ head: HTTPRequest) -> Bool {
        arrival = recognize(head)
        return arrival != nil
    }

    /// Takes what follows a head. False if it is for Hummingbird, after ``giveBack()``.
    func take(_ input: HTTPInput) -> Bool {
        switch input {
        case .part(.body(let bytes)) where arrival != nil:
            if arrival?.body.readableBytes == 0 {
                arrival?.body = bytes
            } else {
                arrival?.body.writeImmutableBuffer(bytes)
            }
            return true
        case .part(.end): return arrival.map(submit) ?? false
        case .part, .end, .failure: return false
        }
    }

    /// The parts that were taken of a request that is not served here after all.
    func giveBack() -> [HTTPRequestPart] {
        guard let begun = arrival.take() else { return [] }
        return [.head(begun.head)] + (begun.body.readableBytes > 0 ? [.body(begun.body)] : [])
    }
}

// MARK: - Requests

extension DirectKeyRoutes {
    private static let routes: [(path: [UInt8], methods: [HTTPRequest.Method], route: KeyRoute)] =
        KeyRoute.allCases.map { (Array($0.path.utf8), $0.methods, $0) }

    /// Nil unless the request is for keys, has a small body, and comes from a caller who is known already.
    private func recognize(_ head: HTTPRequest) -> Arrival? {
        let fields = head.headerFields
        guard let target = head.path?.utf8, fields[.expect] == nil, fields[.transferEncoding] == nil,
            fields[.contentLength].map({ Int($0) ?? .max }) ?? 0 <= Self.bodyBytesMax,
            !target.contains(UInt8(ascii: "#"))
        else { return nil }
        let mark = target.firstIndex(of: UInt8(ascii: "?"))
        let (path, method) = (target[..<(mark ?? target.endIndex)], head.method)
        guard let found = Self.routes.first(where: { $0.path.elementsEqual(path) && $0.methods.contains(method) }),
            found.route.headerRules.problem(of: head) == nil, !found.route.needsConfirmation(head),
            CrossSite.refusal(of: head, hostNames: authenticator.settings.hostNames) == nil,
            let caller = authenticator.knownCaller(fields[.authorization], on: connection)
        else { return nil }
        let query = mark.flatMap { String(target[target.index(after: $0)...]) }
        return Arrival(head: head, route: found.route, query: query, caller: caller)
    }

    /// False if the request has a mistake.
    private func submit(_ whole: Arrival) -> Bool {
        let (head, route) = (whole.head, whole.route)
        let body = route.readsBody(by: head.method) ? whole.body : nil
        guard let operation = try? route.operation(route.parameters(whole.query), body) else { return false }
        (arrival, running) = (nil, operation)
        let metrics = route.metrics(in: operations)
        let request = KeyTicket(
            from: self, tag: 0, caller: whole.caller, counting: .request(metrics),
            receivedBytes: body?.readableBytes ?? 0)
        request.sender.id = head.headerFields[HTTPProblem.requestID]
        request.sender.trace = metrics.tracer?.caller(head.headerFields, HTTPTraceExtractor())
        requests.submit(operation, request)
        return true
    }
}

// MARK: - Answers

extension DirectKeyRoutes: KeyClient {
    func capacity(for tag: UInt64) -> AnswerCapacity { dispatcher == nil ? .gone : .free }

    var mayOverdraw: Bool { dispatcher?.flow.mayOverdraw == true }
    var rank: Claimant.Rank { dispatcher?.flow.rank ?? .unknown }

    func accept(_ result: KeyAnswer, to tag: UInt64) -> Int {
        guard let running else { return 0 }
        do throws(HTTPProblem) {
            answer = try JSONAnswer(result, to: running)
            return answer?.body.readableBytes ?? 0
        } catch {
            answer = error.answer
            return 0
        }
    }

    func sendAnswers() { dispatcher?.flow.proceed() }

    /// Writes the running request's answer, if it has come.
    func sendAnswer() {
        guard let answer = answer.take(), let dispatcher else { return }
        running = nil
        var head = HTTPResponse(status: answer.status, headerFields: answer.headers)
        head.headerFields.reserveCapacity(answer.headers.count + 3)
        head.headerFields.append(Self.contentType)
        head.headerFields.append(HTTPField(name: .contentLength, value: String(answer.body.readableBytes)))
        head.headerFields.append(date.current())
        dispatcher.send(.head(head))
        dispatcher.send(.body(answer.body))
        dispatcher.send(.end(nil))
        dispatcher.flush()
    }

    private static let contentType = HTTPField(name: .contentType, value: "application/json")
}

/// The `Date` field of answers (RFC 9110 §5.6.7), formatted once a second.
private struct DateField {
    private var second: time_t = 0
    private var field = HTTPField(name: .date, value: "")

    mutating func current() -> HTTPField {
        var now = time(nil)
        guard now != second else { return field }
        var parts = tm()
        var text = [CChar](repeating: 0, count: 40)
        gmtime_r(&now, &parts)
        // The process never leaves the C locale, so the names are English.
        let count = strftime(&text, text.count, "%a, %d %b %Y %H:%M:%S GMT", &parts)
        (second, field.value) = (now, String(decoding: text[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self))
        return field
    }
}
