// A failed HTTP request: the status code, and one message for the body `{"success":false,"error":"…"}`. A program can
// act on the code alone: 503 means not applied and safe to retry, 504 means possibly applied, and 410 means that the
// session has ended.
import Base
package import Cluster
import FrontEndKit
package import HTTPTypes
package import Hummingbird
import KeyValue
import Logging
import NIOCore
import ServerConfig
import Synchronization

/// Why a request failed.
package struct HTTPProblem: HTTPResponseError {
    package var status: HTTPResponse.Status
    package var message: String
    var headers: HTTPFields = [:]
    /// Names the problem for programs, where the status does not tell it from others.
    var code: String?
    /// With the code `compacted`, the oldest revision that is kept.
    var floor: UInt64?

    package static func badRequest(_ message: String) -> HTTPProblem {
        HTTPProblem(status: .badRequest, message: message)
    }

    package init(status: HTTPResponse.Status, message: String, headers: HTTPFields = [:]) {
        self.status = status
        self.message = message
        self.headers = headers
    }

    package init(_ error: RequestError) {
        message = "\(error)"
        switch error {
        case .notLeader, .unavailable:
            status = .serviceUnavailable
            headers = [.retryAfter: "1"]
        case .unknown: status = .gatewayTimeout
        case .invalid(.keyTooLong, _), .invalid(.valueTooLong, _): status = .contentTooLarge
        case .invalid(.sessionExpired, _): status = .gone
        case .invalid(.sequenceForgotten, _), .invalid(.notAnInteger, _): status = .conflict
        case .storage, .invalid(.appliedInPart, _): status = .internalServerError
        case .invalid: status = .badRequest
        }
    }

    init(_ refusal: AccessRefusal) {
        (status, message) = (refusal.status, refusal.message)
        headers =
            switch refusal.reason {
            // After a Basic challenge a browser would keep the password and send it along with any page's requests.
            case .unauthenticated: [.wwwAuthenticate: "Bearer"]
            case .denied: [:]
            case .limited, .unavailable: [.retryAfter: "1"]
            }
    }

    /// The problem with the ID under which it stands in the log.
    func named(_ id: String?) -> HTTPProblem {
        var problem = self
        problem.headers[Self.requestID] = id
        return problem
    }

    var answer: JSONAnswer {
        var body = JSONText()
        body.write("success", false)
        body.write("error", message)
        if let code { body.write("code", code) }
        if let floor { body.write("floor", floor) }
        return JSONAnswer(status: status, body: body.finished(), headers: headers)
    }

    package func response(from request: Request, context: some RequestContext) -> Response {
        // Log server errors under the request ID that the answer carries.
        let answer = (status.code >= 500 ? named(log(request, context)) : self).answer
        return .json(status, answer.body, answer.headers)
    }

    /// The header with the request's ID: the client's, or else one that the node generates.
    static let requestID = HTTPField.Name("X-Request-Id")!
    private static let refusals = Mutex(LineWindow())

    /// Logs the failure, with a rate limit, and returns the request's ID.
    private func log(_ request: Request, _ context: some RequestContext) -> String {
        let id = request.headers[Self.requestID].map { String($0.prefix(128)) } ?? context.id
        if let leftOut = Self.refusals.withLock({ $0.admit(now: MonotonicClock.now()) }) {
            var metadata: Logger.Metadata = [
                "request": "\(id)", "method": "\(request.method)", "path": "\(request.uri.path)",
                "status": "\(status.code)", "why": "\(message)",
            ]
            if leftOut > 0 { metadata["leftOut"] = "\(leftOut)" }
            context.logger.warning("a request was refused", metadata: metadata)
        }
        return id
    }
}

/// An answer whose body is JSON, before it is given to Hummingbird or to a channel.
struct JSONAnswer: Sendable {
    let status: HTTPResponse.Status
    let body: ByteBuffer
    var headers: HTTPFields = [:]
}

extension Response {
    /// A response whose body is JSON already.
    package static func json(_ status: HTTPResponse.Status, _ body: ByteBuffer, _ headers: HTTPFields = [:]) -> Response
    {
        var headers = headers
        headers[.contentType] = "application/json"
        return Response(status: status, headers: headers, body: .init(byteBuffer: body))
    }
}

extension AccessRefusal: HTTPResponseError {
    package var status: HTTPResponse.Status {
        switch reason {
        case .unauthenticated: .unauthorized
        case .denied: .forbidden
        case .limited: .tooManyRequests
        case .unavailable: .serviceUnavailable
        }
    }

    package func response(from request: Request, context: some RequestContext) -> Response {
        HTTPProblem(self).response(from: request, context: context)
    }
}

extension HTTPProblem: FrontEndError {
    var isOutcomeUnknown: Bool { status == .gatewayTimeout }
}
