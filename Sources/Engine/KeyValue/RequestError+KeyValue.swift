// The kinds of invalid requests to the key-value store.
package import Cluster

extension RequestError.Invalid {
    /// The key is empty.
    package static let emptyKey = Self(rawValue: 16)
    /// The key is too long, or a counting delete has no keys or too many.
    package static let keyTooLong = Self(rawValue: 17)
    /// The key starts with the reserved prefix.
    package static let reservedKey = Self(rawValue: 26)
    /// The value is not a decimal 64-bit integer, or the increment overflows.
    package static let notAnInteger = Self(rawValue: 27)
    /// The client's session is unknown or over.
    package static let sessionExpired = Self(rawValue: 28)
    /// The client has acknowledged this write's sequence, or the session no longer keeps its answer.
    package static let sequenceForgotten = Self(rawValue: 29)
    /// Below `FeatureLevel.wholeTransactions`, a step has fallen short and the others were applied.
    package static let appliedInPart: Self = Self(rawValue: 50)
}
