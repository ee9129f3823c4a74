// etcd's JSON gateway on one HTTP/1.1 connection: turns each request into a call, and the call's messages into the
// answer. A unary call has one JSON object each way. A stream takes any number of objects and answers with lines.
import Cluster
package import FrontEndKit
package import GRPCCore
package import HTTPTypes
package import NIOCore
package import NIOHTTPTypes
import ServerConfig

/// The HTTP connection below a gateway. No method but ``cut()`` may call back into ``GatewayCalls``.
package protocol GatewayConnection: AnyObject {
    /// Whether too much is unsent. The connection calls ``GatewayCalls/resume()`` when that has ended.
    var isFull: Bool { get }
    func write(_ part: HTTPResponsePart)
    /// Closes the connection, which tells the client that an answer is unfinished. It calls ``GatewayCalls/close()``.
    func cut()
    func flush()
    /// Asks for more input, which the connection delivers in a later task of the event loop.
    func resumeInput()
}

/// Serves one request at a time, on its connection's event loop.
package final class GatewayCalls {
    private struct Call {
        let route: GatewayRoute
        var splitter: JSONSplitter
        /// The request of a unary call until its body has ended.
        var request: [UInt8]?
        /// The response of a unary call until the call has succeeded.
        var response: ByteBuffer?
        var isAnswering: Bool = false
        /// A range that is sent in parts has begun its list of records.
        var hasRecords: Bool = false
        /// It has failed after its first part, and its connection is about to close.
        var isCut: Bool = false
        var deadline: Scheduled<Void>?
    }

    /// A message takes this many times its size while it is turned into JSON. Unless the answer is streamed, that must
    /// fit the memory ceiling for answers. Otherwise a Range gets 429 with code 8, and any other call gets 500 although
    /// it was carried out.
    private static let jsonCopies: Int = 5
    private static let noJSON: RPCError = RPCError(
        code: .internalError, message: "the answer can't be encoded as JSON; use gRPC")
    private static let prefixes: [String] = ["/v3/", "/v3beta/"]
    private static let metadataPrefix: String = "grpc-metadata-"

    private let service: EtcdService
    private let accepted: AcceptedConnection
    private let loop: any EventLoop
    private var connection: (any GatewayConnection)?
    private var calls: EtcdCalls?
    private var id: EtcdCallID = 0
    private var call: Call?
    private var isReadingMetrics: Bool = false
    /// The request's bytes that count against the node's budget of unfinished messages.
    private var countedBytes: Int = 0

    /// Holds the connection until ``close()``.
    package init(
        _ service: EtcdService, connection: any GatewayConnection, accepted: AcceptedConnection, on loop: any EventLoop
    ) {
        self.service = service
        self.connection = connection
        self.accepted = accepted
        self.loop = loop
    }

    /// Whether a request's target is one of etcd's and none of Strata's own.
    package static func serves(_ target: String) -> Bool {
        let path = Self.path(of: target).utf8
        return path.elementsEqual("/version".utf8) || prefixes.contains { path.starts(with: $0.utf8) }
    }

    private static func path(of target: String) -> Substring {
        target[..<(target.utf8.firstIndex(of: UInt8(ascii: "?")) ?? target.endIndex)]
    }

    /// Whether a request still lacks the end of its answer.
    package var isBusy: Bool { call != nil || isReadingMetrics }
    /// Whether the running call waits for changes of keys, for as long as its client stays.
    package var isWatching: Bool {
        call.map { $0.route.method.isLasting && $0.route.method != .leaseKeepAlive } == true
    }
    /// Whether the running call takes more of its body now.
    package var wantsBody: Bool { call != nil && calls?.wantsMessage(on: id) == true }

    // MARK: Requests

    /// Begins a request, or answers it at once.
    package func begin(_ request: HTTPRequest) {
        let path = Self.path(of: request.path ?? "")
        if let probe = EtcdProbe(path: path, query: (request.path ?? "").dropFirst(path.count + 1)) {
            guard admitRead(request) else { return }
            let (status, body, contentType) = probe.answer(of: service.node, settings: service.settings)
            return answer(status, body, [.contentType: contentType])
        }
        if path == "/metrics" {
            if admitRead(request) { answerWithMetrics(Self.headers(of: request.headerFields)) }
            return
        }
        guard let prefix = Self.prefixes.first(where: { path.hasPrefix($0) }) else {
            let reason = "this port has only etcd's /v3/, /version, /metrics and probes; use the node's --http port"
            return refuse(RPCError(code: .notFound, message: reason), as: .misdirectedRequest)
        }
        guard let route = GatewayRoute.named(path.dropFirst(prefix.count)) else {
            return refuse(UnservedCall.failure(ofGatewayPath: path.dropFirst(prefix.count)))
        }
        guard request.method == .post else {
            return refuse(RPCError(code: .unimplemented, message: "Method Not Allowed; use POST"))
        }
        let headers = Self.headers(of: request.headerFields)
        if headers.timeout == nil, request.headerFields.contains(where: { $0.name.canonicalName == "grpc-timeout" }) {
            let message = "Grpc-Timeout must be up to eight digits and one of the units H, M, S, m, u and n, as in 5S"
            return refuse(RPCError(code: .invalidArgument, message: message))
        }
        id = id == .max ? 1 : id + 1
        let textBytesMax = GatewayRoute.textBytesMax(ofMessage: service.requestBytesMax(of: route.method))
        call = Call(route: route, splitter: JSONSplitter(bytesMax: textBytesMax, partsMax: service.settings.partsMax))
        if let timeout = headers.timeout, timeout < UInt64(Int64.max / 2) {
            call?.deadline = loop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(timeout))) { () -> Void in
                self.fail(RPCError(code: .deadlineExceeded, message: "context deadline exceeded"))
                self.flush()
            }
        }
        if calls == nil { calls = EtcdCalls(service, connection: accepted, transport: self, on: loop) }
        calls?.begin(id, route.method, headers)
    }

    /// Answers a request that the connection does not let through.
    package func deny(_ reason: String) { refuse(RPCError(code: .permissionDenied, message: reason)) }

    /// Answers a request with a header field that the gateway can't obey.
    package func reject(_ reason: String, as status: HTTPResponse.Status) {
        refuse(RPCError(code: .invalidArgument, message: reason), as: status)
    }

    private static func headers(of fields: HTTPFields) -> EtcdHeaders {
        var headers = EtcdHeaders()
        for field: HTTPField in fields {
            var name = field.name.canonicalName
            if name.hasPrefix(metadataPrefix) { name.removeFirst(metadataPrefix.count) }
            switch name {
            case "grpc-timeout": headers.timeout = EtcdHeaders.nanoseconds(ofTimeout: field.value)
            case FailedRequests.header: headers.requestID = field.value
            default: headers.note(name, field.value)
            }
        }
        return headers
    }

    /// Reads as much of a part of the body as the call takes now.
    package func receive(_ body: inout ByteBuffer) {
        defer { countHeldBytes() }
        do throws(RPCError) {
            while body.readableBytes > 0, wantsBody, let route = call?.route {
                // As in etcd, a unary call ignores what follows its object.
                guard call?.request == nil else { return body.moveReaderIndex(to: body.writerIndex) }
                let bytesMax = service.requestBytesMax(of: route.method)
                guard let text = try nextObject(of: &body, bytesMax: bytesMax) else { return }
                let message = try route.message(fromJSON: text, bytesMax: bytesMax)
                if route.method.isStream { calls?.receive(message, on: id) } else { call?.request = message }
            }
        } catch {
            fail(error)
        }
    }

    private func nextObject(of body: inout ByteBuffer, bytesMax: Int) throws(RPCError) -> [UInt8]? {
        do throws(JSONSplitter.Failure) {
            return try call?.splitter.next(from: &body)
        } catch {
            throw RPCError(error, bytesMax: bytesMax)
        }
    }

    /// Ends the body. Call it only while the call ``wantsBody``.
    package func endBody() {
        guard let method = call?.route.method else { return }
        guard call?.splitter.heldBytes == 0 else {
            return fail(RPCError(code: .invalidArgument, message: "unexpected EOF: the body ends inside an object"))
        }
        if method.isStream {
            calls?.endInput(of: id)
        } else {
            let request = call?.request.take() ?? []
            countHeldBytes()
            calls?.receive(request, on: id)
        }
    }

    private func countHeldBytes() {
        let held: Int = (call?.splitter.heldBytes ?? 0) + (call?.request?.count ?? 0)
        guard held != countedBytes else { return }
        service.authenticator.connections.changeUnfinishedBytes(by: held - countedBytes, of: accepted)
        countedBytes = held
    }

    /// The connection has capacity again.
    package func resume() { calls?.resume() }

    /// The node stops, so a stream ends.
    package func drain() { calls?.drain() }

    /// The connection is gone.
    package func close() {
        connection = nil
        forgetCall()
        calls.take()?.close()
    }

    // MARK: Answers

    /// Refuses a request that is no GET or HEAD, and returns false then.
    private func admitRead(_ request: HTTPRequest) -> Bool {
        if request.method == .get || request.method == .head { return true }
        let failure = RPCError(code: .unimplemented, message: "Method Not Allowed; use GET")
        answer(.methodNotAllowed, failure.gatewayBody, [.allow: "GET, HEAD"])
        return false
    }

    /// Checking credentials and collecting the metrics need a task.
    private func answerWithMetrics(_ headers: EtcdHeaders) {
        isReadingMetrics = true
        let bound = NIOLoopBound(self, eventLoop: loop)
        Task { [service, accepted] in
            let result = await service.readMetrics(with: headers, on: accepted)
            bound.eventLoop.execute { bound.value.finishMetrics(result) }
        }
    }

    private func finishMetrics(_ result: Result<String, AccessRefusal>) {
        switch result {
        case .success(let text):
            answer(.ok, ByteBuffer(string: text), [.contentType: "text/plain; version=0.0.4; charset=utf-8"])
        case .failure(let refusal):
            let failure = RPCError(refusing: refusal)
            answer(
                failure.httpStatus, failure.gatewayBody,
                refusal.reason == .unauthenticated ? [.wwwAuthenticate: "Bearer"] : [:])
        }
        isReadingMetrics = false
        connection?.resumeInput()
        flush()
    }

    private func refuse(_ failure: RPCError, as status: HTTPResponse.Status? = nil) {
        answer(status ?? failure.httpStatus, failure.gatewayBody)
    }

    private func answer(_ status: HTTPResponse.Status, _ body: ByteBuffer, _ fields: HTTPFields = [:]) {
        var fields = fields
        fields[.contentType] = fields[.contentType] ?? "application/json"
        fields[.contentLength] = String(body.readableBytes)
        connection?.write(.head(HTTPResponse(status: status, headerFields: fields)))
        connection?.write(.body(body))
        connection?.write(.end(nil))
    }

    private func writeLine(_ line: ByteBuffer?, status: HTTPResponse.Status = .ok) {
        if call?.isAnswering == false {
            call?.isAnswering = true
            connection?.write(.head(HTTPResponse(status: status, headerFields: [.contentType: "application/json"])))
        }
        if let line { connection?.write(.body(line)) }
    }

    /// Ends the running call for a reason of the gateway's own.
    private func fail(_ failure: RPCError) {
        finish(id, with: failure)
        calls?.cancel(id)
    }

    /// Like `fail`, but for use inside a call of ``EtcdCalls``.
    private func abandon(_ call: EtcdCallID, _ failure: RPCError) {
        finish(call, with: failure)
        loop.assumeIsolated().execute { self.calls?.cancel(call) }
    }

    private func forgetCall() {
        call.take()?.deadline?.cancel()
        countHeldBytes()
    }
}

extension GatewayCalls: EtcdTransport {
    package func capacity(forCall call: EtcdCallID) -> AnswerCapacity {
        guard call == id, self.call?.isCut == false, let connection else { return .gone }
        return connection.isFull ? .full : .free
    }

    package func send(_ head: [UInt8], _ body: [UInt8], on call: EtcdCallID) {
        guard call == id, let route = self.call?.route else { return }
        let (memory, bytes) = (service.output.memory, Self.jsonCopies * (head.count + body.count))
        guard route.method.answersWithStream || bytes <= memory.ceilingBytes(of: .answers) else {
            // RESOURCE_EXHAUSTED would tell a writer that nothing was stored.
            let reason = "the request was carried out, but this node has too little memory for its answer in JSON"
            let code: RPCError.Code = route.method == .range ? .resourceExhausted : .internalError
            return abandon(call, RPCError(code: code, message: reason + "; ask for fewer keys, or use gRPC"))
        }
        let copies = bytes > MemoryBudget.smallBytesMax ? MemoryGrant(bytes, for: .answers, in: memory) : nil
        defer { copies?.resize(to: 0) }
        guard let json = try? route.json(of: body.isEmpty ? head : head + body) else {
            return abandon(call, Self.noJSON)
        }
        guard route.method.answersWithStream else {
            self.call?.response = ByteBuffer(bytes: json)
            return
        }
        var line = ByteBuffer()
        line.reserveCapacity(json.count + 16)
        line.writeStaticString(#"{"result":"#)
        line.writeBytes(json)
        line.writeStaticString("}\n")
        writeLine(line)
    }

    /// Each part is a message by itself. Their objects are joined into one.
    package func send(_ bytes: [UInt8], as part: AnswerPart, on call: EtcdCallID) {
        guard call == id, let running = self.call else { return }
        guard let json = try? running.route.json(of: bytes) else { return abandon(call, Self.noJSON) }
        var text = ByteBuffer()
        text.reserveCapacity(json.count + 2)
        switch part {
        case .first: text.writeBytes(json.dropLast())
        case .records:
            text.writeStaticString(",")
            text.writeBytes(json.dropFirst(running.hasRecords ? #"{"kvs":["#.utf8.count : 1).dropLast("]}".utf8.count))
            self.call?.hasRecords = true
        case .last:
            if running.hasRecords { text.writeStaticString("]") }
            if !bytes.isEmpty { text.writeStaticString(",") }
            text.writeBytes(json.dropFirst())
        }
        writeLine(text)
    }

    package func finish(_ call: EtcdCallID, with failure: RPCError?) {
        guard call == id, let ended = self.call else { return }
        if ended.route.method.answersWithStream {
            writeLine(failure?.gatewayLine, status: failure?.httpStatus ?? .ok)
            connection?.write(.end(nil))
        } else if ended.isAnswering {
            // The status has left. The call stays, so that no other answer follows the unfinished one.
            guard failure == nil, !ended.isCut else {
                self.call?.isCut = true
                return loop.assumeIsolated().execute { self.connection?.cut() }
            }
            connection?.write(.end(nil))
        } else if let failure {
            refuse(failure)
        } else {
            answer(.ok, ended.response ?? ByteBuffer(staticString: "{}"))
        }
        forgetCall()
        connection?.resumeInput()
    }

    package func resumeInput(of call: EtcdCallID) { connection?.resumeInput() }

    package func flush() { connection?.flush() }
}
