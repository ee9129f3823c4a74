// SaslHandshake chooses a mechanism, and SaslAuthenticate carries its messages. After version 0 of the handshake they
// travel in bare frames instead, without a header.

package struct SaslHandshakeRequest: KafkaRequest {
    package typealias Response = SaslHandshakeResponse
    package static let key: KafkaAPIKey = .saslHandshake
    package static let versions: ClosedRange<Int16> = 0...1
    package static let firstFlexibleVersion: Int16 = .max

    package var mechanism: String = ""

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) { coder.field(&mechanism) }
}

package struct SaslHandshakeResponse: KafkaResponse {
    package var errorCode: KafkaErrorCode = .none
    package var mechanisms: [String] = []
    package var throttleTimeMs: Int32 = 0

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&errorCode)
        coder.field(&mechanisms)
    }
}

package struct SaslAuthenticateRequest: KafkaRequest {
    package typealias Response = SaslAuthenticateResponse
    package static let key: KafkaAPIKey = .saslAuthenticate
    package static let versions: ClosedRange<Int16> = 0...2
    package static let firstFlexibleVersion: Int16 = 2

    package var authBytes: [UInt8] = []

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) { coder.field(&authBytes) }
}

package struct SaslAuthenticateResponse: KafkaResponse {
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var authBytes: [UInt8] = []
    /// 0: the client never has to sign in again on this connection.
    package var sessionLifetimeMs: Int64 = 0
    package var throttleTimeMs: Int32 = 0

    package init() {}

    package mutating func code(_ coder: inout KafkaCoder) {
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&authBytes)
        coder.field(&sessionLifetimeMs, from: 1)
    }
}
