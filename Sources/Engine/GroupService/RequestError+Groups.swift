// How a coordinator's refusals travel as request errors: the kind carries Kafka's error number, so that a front end
// needs no table of its own. Numbers of kinds never change (Docs/Formats/peer-messages.md).
package import Cluster
package import ConsumerGroups

extension RequestError.Invalid {
    /// A coordinator's refusal has this raw value plus Kafka's error number.
    private static let firstOfGroups: UInt8 = 128

    /// Kafka's error number when a coordinator refused the request; nil for other kinds.
    package var groupErrorCode: Int16? {
        if self == .invalidPattern { return GroupError.invalidPattern("").code }
        return rawValue >= Self.firstOfGroups ? Int16(rawValue - Self.firstOfGroups) : nil
    }

    /// Kafka's number for it, 128, does not fit. It takes the place of 0, which is no refusal.
    fileprivate static let invalidPattern: Self = Self(rawValue: firstOfGroups)

    fileprivate init(groupErrorCode: UInt8) { self.init(rawValue: Self.firstOfGroups + groupErrorCode) }
}

extension TransactionAnswer {
    var result: Result<UInt64, RequestError> {
        switch self {
        case .number(let number): .success(number)
        case .refused(let refusal): .failure(RequestError(refusal))
        case .refusedByGroup(let error): .failure(RequestError(error))
        }
    }
}

extension RequestError {
    package init(_ refusal: TransactionRefusal) {
        self = .invalid(Invalid(groupErrorCode: UInt8(refusal.reason.rawValue)), refusal.message)
    }

    /// Nil unless a coordinator has refused a request about a transaction.
    package var transactionRefusal: TransactionRefusal.Reason? {
        if case .invalid(let kind, _) = self { kind.transactionRefusal } else { nil }
    }

    /// Wraps a coordinator's refusal.
    package init(_ error: GroupError) {
        // A damaged record has no number, and becomes a storage error.
        if case .invalidPattern = error {
            self = .invalid(.invalidPattern, "\(error)")
        } else if let code = UInt8(exactly: error.code), code < 128 {
            self = .invalid(Invalid(groupErrorCode: code), "\(error)")
        } else {
            self = .storage("\(error)")
        }
    }
}
