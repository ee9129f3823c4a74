// The APIs with which a connection begins: ApiVersions, and SASL with the mechanisms PLAIN and SCRAM.
import FrontEndKit
import KafkaProtocol
import NIOCore

extension KafkaAPI {
    static let session: [KafkaAPI] = [
        KafkaAPI(SessionHandlers.apiVersions, countsAs: "Other"),
        KafkaAPI(SessionHandlers.handshake, countsAs: "Other"),
        KafkaAPI(SessionHandlers.authenticate, countsAs: "Other"),
    ]
}

enum SessionHandlers {
    static func apiVersions(_ request: ApiVersionsRequest, _ context: KafkaContext) async -> ApiVersionsResponse {
        context.session.note(software: request.softwareName)
        return versions(of: context.session.server)
    }

    /// Answers a version of ApiVersions that is not known in version 0, which every client reads (KIP-511).
    static func refuseVersion(_ header: KafkaRequestHeader, _ server: KafkaServer) throws -> ByteBuffer {
        var response = versions(of: server)
        response.errorCode = .unsupportedVersion
        return try KafkaFrame.response(
            response, to: ApiVersionsRequest.self, version: 0, correlationID: header.correlationID)
    }

    private static func versions(of server: KafkaServer) -> ApiVersionsResponse {
        var response = ApiVersionsResponse()
        response.apis = server.entries.values.map { ApiVersionsResponse.API($0.api.key, $0.api.versions) }
        response.apis.sort { $0.key < $1.key }
        return response
    }

    static func handshake(_ request: SaslHandshakeRequest, _ context: KafkaContext) async -> SaslHandshakeResponse {
        var response = SaslHandshakeResponse()
        let offered = SaslMechanism.offered(in: context.session.server.authenticator.mode)
        response.mechanisms = offered.map(\.name)
        if let mechanism = offered.first(where: { $0.name == request.mechanism }) {
            context.session.expectCredentials(of: mechanism, context.version == 0 ? .inBareFrame : .inRequest)
        } else {
            response.errorCode = .unsupportedSaslMechanism
            context.note(RequestOutcome.rejected)
            context.closeConnection(because: "its SASL mechanism is not offered", sendingAnswer: true)
        }
        return response
    }

    static func authenticate(_ request: SaslAuthenticateRequest, _ context: KafkaContext) async
        -> SaslAuthenticateResponse
    {
        var response = SaslAuthenticateResponse()
        var isFinal = true
        if context.session.exchange != .inRequest {
            (response.errorCode, response.errorMessage) = (.illegalSaslState, "send SaslHandshake first")
        } else {
            do throws(AccessRefusal) {
                response.authBytes = try await context.session.signIn(request.authBytes)
            } catch {
                (response.errorCode, response.errorMessage) = (.saslAuthenticationFailed, error.message)
                // Clients give up after this code. After a closed connection they try again.
                isFinal = error.reason == .unauthenticated
            }
        }
        if let reason = response.errorMessage {
            context.note(isFinal ? RequestOutcome.rejected : .unavailable)
            context.closeConnection(because: reason, sendingAnswer: isFinal)
        }
        return response
    }

    /// Takes a SASL message that follows version 0 of the handshake. The answer is a bare frame too, or none.
    static func authenticate(bare message: [UInt8], _ session: KafkaSession) async -> KafkaAnswer {
        do throws(AccessRefusal) {
            let answer = try await session.signIn(message)
            var frame = ByteBuffer(integer: Int32(clamping: answer.count))
            frame.writeBytes(answer)
            return KafkaAnswer(frame: frame)
        } catch {
            return KafkaAnswer(closesBecause: error.message)
        }
    }
}
