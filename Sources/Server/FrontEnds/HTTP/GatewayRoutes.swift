// Puts etcd's JSON gateway on an HTTP connection. It takes a request's body no faster than the call does.
import EtcdFrontEnd
import FrontEndKit
import HTTPTypes
import NIOCore
import NIOHTTPTypes
import ServerConfig

/// The gateway's requests of one connection, one at a time. It lives on the connection's event loop.
final class GatewayRoutes {
    /// Nil once the connection is closed.
    private var dispatcher: RouteDispatcher?

    private let service: EtcdService
    private let connection: AcceptedConnection
    /// It is made at the first request, because most connections never use the gateway.
    private var calls: GatewayCalls?
    private var expectsContinue: Bool = false
    private var needsFlush: Bool = false

    init(_ service: EtcdService, connection: AcceptedConnection) {
        self.service = service
        self.connection = connection
    }

    var isBusy: Bool { calls?.isBusy == true }

    func open(in dispatcher: RouteDispatcher) { self.dispatcher = dispatcher }

    func close() {
        dispatcher = nil
        calls.take()?.close()
    }

    /// Only reads of `/version` are public. On a secured node the router gets the others, and asks for credentials.
    func serves(_ head: HTTPRequest) -> Bool {
        let target = head.path ?? ""
        guard GatewayCalls.serves(target) else { return false }
        let isRead = head.method == .get || head.method == .head
        return isRead || !target.hasPrefix("/version") || !service.authenticator.isActive
    }

    func begin(_ head: HTTPRequest, on loop: any EventLoop) {
        let calls = self.calls ?? GatewayCalls(service, connection: self, accepted: connection, on: loop)
        self.calls = calls
        expectsContinue = head.headerFields[.expect] != nil
        let authenticator = service.authenticator
        guard let refusal = CrossSite.refusal(of: head, hostNames: authenticator.settings.hostNames)
        else {
            guard let problem = HeaderRules().problem(of: head) else { return calls.begin(head) }
            return calls.reject(problem.message, as: problem.status)
        }
        let origin = RequestOrigin(connection, on: connection.listener)
        let path = String((head.path ?? "").prefix { $0 != "?" })
        calls.deny(authenticator.refuse(refusal, origin, action: "cross-site", resource: path).message)
    }

    /// Gives a request's body to its call, and returns what has to wait. The body of a request that has its answer is
    /// discarded.
    func feed(_ input: HTTPInput) -> HTTPInput? {
        guard let calls else { return nil }
        switch input {
        case .part(.body(var bytes)):
            expectsContinue = false
            calls.receive(&bytes)
            return calls.isBusy && bytes.readableBytes > 0 ? .part(.body(bytes)) : nil
        case .part(.end):
            guard calls.wantsBody || !calls.isBusy else { return input }
            expectsContinue = false
            calls.endBody()
        case .part(.head), .end, .failure: dispatcher?.flow.cut()
        }
        return nil
    }

    /// Runs when no more input can be handled.
    func finishPass() {
        guard let calls, let dispatcher else { return }
        if dispatcher.flow.isStopping { calls.drain() }
        if expectsContinue, calls.wantsBody {
            expectsContinue = false
            dispatcher.askForBody()
        }
        flush()
        // A client that has closed its side has left its watch, as in etcd.
        if dispatcher.flow.isInputClosed, calls.isWatching { dispatcher.flow.cut() }
    }

    /// The connection is no longer full.
    func resume(on loop: any EventLoop) {
        loop.assumeIsolated().execute { self.calls?.resume() }
    }
}

extension GatewayRoutes: GatewayConnection {
    var isFull: Bool { dispatcher?.isFull == true }

    func write(_ part: HTTPResponsePart) {
        needsFlush = true
        dispatcher?.send(part)
    }

    func cut() { dispatcher?.flow.cut() }

    func flush() {
        if exchange(&needsFlush, with: false) { dispatcher?.flush() }
    }

    func resumeInput() { dispatcher?.flow.proceedLater() }
}
