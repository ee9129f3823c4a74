// The status and the code of each refusal of the routes below `/v1`.
import Cluster
import HTTPTypes
import KeyValue

extension HTTPProblem {
    init(_ status: HTTPResponse.Status, code: String, _ message: String) {
        self.init(status: status, message: message)
        self.code = code
    }

    init(_ refusal: KeyspaceRefusal) {
        let (status, code): (HTTPResponse.Status, String) =
            switch refusal {
            case .compacted: (.gone, "compacted")
            case .futureRevision: (.badRequest, "futureRevision")
            case .historyIsOff: (.conflict, "historyIsOff")
            case .needsOrder: (.conflict, "needsOrder")
            case .leaseNotFound: (.notFound, "leaseNotFound")
            case .leaseExists: (.conflict, "leaseExists")
            case .leaseNotPermitted: (.forbidden, "leaseNotPermitted")
            case .keyNotFound: (.notFound, "keyNotFound")
            case .invalid: (.badRequest, "invalid")
            case .tooLarge: (.contentTooLarge, "tooLarge")
            case .exhausted: (.tooManyRequests, "exhausted")
            case .stepFailed: (.conflict, "stepFailed")
            }
        self.init(status, code: code, refusal.description)
        if case .compacted(let floor) = refusal { self.floor = floor }
        if case .stepFailed(_, let failure) = refusal { message += ": " + HTTPProblem(failure).message }
        if case .exhausted = refusal { headers[.retryAfter] = "1" }
    }

    init(_ end: WatchEnd) {
        switch end {
        case .refused(let refusal): self.init(refusal)
        case .failed(let error): self.init(error)
        case .closed: self.init(RequestError.unavailable("the watch was closed; open a new one"))
        }
    }

    init(_ failure: StepFailure) {
        switch failure {
        case .notAnInteger, .notADecimal: self.init(status: .conflict, message: "the value is not a whole number")
        case .outOfRange, .notFinite: self.init(status: .conflict, message: "the sum does not fit into 64 bits")
        case .valueTooLong: self.init(.contentTooLarge, code: "tooLarge", "the value is too long; send less")
        case .noSuchKey: self.init(.notFound, code: "keyNotFound", "there is no such key")
        case .invalidExpiry: self.init(.badRequest, code: "invalid", "the time to live is too long")
        }
    }

    /// The store's answer is not of the kind that its request gives.
    static let unexpectedAnswer: HTTPProblem = HTTPProblem(
        status: .internalServerError, message: "the store's answer does not fit the request; see the node's log")
}
