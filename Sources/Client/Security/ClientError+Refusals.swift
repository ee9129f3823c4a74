// Separates refusals, which no retry can change, from transient failures. A broken connection is never a refusal.
internal import Foundation
internal import GRPCCore
internal import NIOSSL
internal import StrataProtocol

extension ClientError {
    /// Whether the credentials, the permissions or a certificate must change before a request can succeed.
    package var isRefusal: Bool { code == .unauthenticated || code == .permissionDenied || code == .tlsRefused }

    /// The refusal that ended a call, or nil if the call failed for another reason.
    static func refusal(_ error: RPCError) -> ClientError? {
        if let cause = error.cause as? ClientError, cause.isRefusal { return cause }
        switch error.code {
        case .unauthenticated: return ClientError(.unauthenticated, error.message)
        case .permissionDenied: return ClientError(.permissionDenied, error.message)
        default: return nil
        }
    }

    /// The refusal that ended a TLS connection, or nil if the connection failed for another reason.
    package static func tlsRefusal(_ error: any Error, by address: String) -> ClientError? {
        guard error is NIOSSLError || error is BoringSSLError || error is NIOSSLExtraError else { return nil }
        // NIOSSL gives BoringSSL's reasons only as text.
        let reason = "\(error)"
        let alerts = ["ALERT_UNKNOWN_CA", "_CERTIFICATE", "ALERT_CERTIFICATE_", "ALERT_DECRYPT_ERROR"]
        let text: String
        if error as? NIOSSLExtraError == .failedToValidateHostname {
            text = "the certificate of \(address) is for another host; use a name or an address that it lists"
        } else if reason.contains("CERTIFICATE_VERIFY_FAILED") {
            text = "the certificate of \(address) is not trusted; check its dates and the client's authority file"
        } else if alerts.contains(where: { reason.contains($0) }) {
            text = "\(address) refused the client's certificate; check its dates and who signed it"
        } else if reason.contains("WRONG_VERSION_NUMBER") || reason.contains("ALERT_PROTOCOL_VERSION") {
            text = "\(address) does not speak TLS 1.3; check the address, or connect without TLS"
        } else {
            return nil
        }
        return ClientError(.tlsRefused, text)
    }
}

extension RPCError {
    /// Whether a node refused the call for now, because of a limit. gRPC has the same code for a message that is too
    /// long, which no retry can fix.
    var isRateLimit: Bool {
        let notStored = "\(Strata_V1_ErrorCode.errorNotEnoughReplicas.rawValue)"
        return code == .resourceExhausted && metadata[stringValues: StrataClient.errorKey].contains(notStored)
    }
}
