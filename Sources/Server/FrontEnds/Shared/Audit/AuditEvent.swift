// One line of the audit log: who did or tried what, from where, and how it ended. Clients choose parts of it, so each
// field is cut to a bound and escaped. An event must never hold a password, a token or a value.
import AccessControl
import Base
import Cluster
import Foundation
import GRPCCore
import NIOCore
import ServerConfig

/// A failure in the terms of one protocol.
package protocol FrontEndError: Error {
    /// Whether the request may have been applied.
    var isOutcomeUnknown: Bool { get }
}

/// An administrative change or a refused attempt.
package struct AuditEvent: Sendable {
    /// How a change ended.
    package enum Outcome: String, Sendable {
        case ok, failed
        /// The change may have been applied.
        case unknown

        package init(_ error: any Error) {
            var isUnknown = (error as? AccessError)?.code == .unknown
            if case .unknown? = error as? RequestError { isUnknown = true }
            if (error as? any FrontEndError)?.isOutcomeUnknown == true { isUnknown = true }
            if (error as? RPCError)?.code == .deadlineExceeded { isUnknown = true }
            self = isUnknown ? .unknown : .failed
        }
    }

    /// The longest field. A longer one is cut.
    package static let fieldBytesMax = 1024

    private let time = Date()
    private let user, address, listener, action, resource, outcome, detail: String

    /// - Parameter origin: nil for an event about the audit log itself.
    init(
        _ origin: RequestOrigin?, user: String?, action: String, resource: String, _ outcome: String,
        detail: String = ""
    ) {
        address = origin?.address ?? ""
        listener = origin?.frontEnd?.rawValue ?? origin?.listener.rawValue ?? ""
        self.user = Self.cut(user ?? "")
        self.action = action
        self.resource = Self.cut(resource)
        self.outcome = outcome
        self.detail = Self.cut(detail)
    }

    private static func cut(_ text: String) -> String {
        text.utf8.count <= fieldBytesMax ? text : String(decoding: text.utf8.prefix(fieldBytesMax), as: UTF8.self) + "…"
    }

    /// A JSON object and a line break.
    package var line: [UInt8] {
        var text = JSONText()
        text.write("time", Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(time))
        text.write("user", user)
        text.write("address", address)
        text.write("listener", listener)
        text.write("action", action)
        text.write("resource", resource)
        text.write("outcome", outcome)
        if !detail.isEmpty { text.write("detail", detail) }
        return Array(String(buffer: text.finished()).printableJSON.utf8) + [UInt8(ascii: "\n")]
    }
}

extension Resource {
    /// As a permission names it, such as `topic:orders`. A name is cut to the length that a permission can have.
    package var auditName: String {
        let name: [UInt8]
        switch self {
        case .topic(let text), .group(let text): name = Array(text.utf8.prefix(AccessLimits.patternBytesMax))
        case .key(let key): name = Array(key.prefix(AccessLimits.patternBytesMax))
        case .cluster, .users: return kind.name
        }
        return kind.name + Permission(.read, .key(name)).description.dropFirst("read:key".count)
    }
}
