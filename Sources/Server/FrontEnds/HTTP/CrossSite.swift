// Keeps the pages of other sites from using a visitor's browser against a node. The browser reaches loopback and
// private networks, and presents its client certificate by itself. The rules apply with and without security.
//
// A program that sends none of a browser's fields must not be affected, except by the rule for `Host`.
import FrontEndKit
import HTTPTypes

/// Recognises requests that another site has caused.
enum CrossSite {
    private static let fetchSite = HTTPField.Name("Sec-Fetch-Site")!
    private static let foreign = AccessRefusal(
        .denied, "a page of another site may not call this node; open the node's own console, or use a program")

    /// Why a request is refused; nil if it may go on.
    /// - Parameter hostNames: see ``AccessSettings/hostNames``.
    static func refusal(of request: HTTPRequest, hostNames: Set<String>?) -> AccessRefusal? {
        let (fields, authority) = (request.headerFields, request.authority ?? "")
        if let site = fields[fetchSite], site != "same-origin", site != "none" { return foreign }
        if let origin = fields[.origin]?.lowercased() {
            let own = authority.lowercased()
            guard origin == "https://" + own || origin == "http://" + own else { return foreign }
        }
        guard let hostNames, !isOwn(authority, hostNames) else { return nil }
        return AccessRefusal(
            .denied, "this node does not know the name in Host; use its address, or add the name to --host-names")
    }

    /// Whether a browser has sent the request. Over plain HTTP beyond loopback, only its user agent shows that.
    static func isFromBrowser(_ request: HTTPRequest) -> Bool {
        if request.headerFields.contains(fetchSite) { return true }
        guard let agent = request.headerFields[.userAgent] else { return false }
        // PowerShell's user agent begins like a browser's.
        return agent.hasPrefix("Mozilla/") && !agent.contains("PowerShell/")
    }

    /// With DNS rebinding, a site points its own name at the node and so becomes the same origin. It can't do that with
    /// an IP address, nor with a name that has no dot.
    private static func isOwn(_ authority: String, _ names: Set<String>) -> Bool {
        let dot = UInt8(ascii: ".")
        let host = authority.utf8.prefix { $0 != UInt8(ascii: ":") }
        if !host.contains(dot) || host.allSatisfy({ $0 == dot || (0x30...0x39).contains($0) }) { return true }
        let name = String(decoding: host.dropLast(host.last == dot ? 1 : 0), as: UTF8.self).lowercased()
        return name.hasSuffix(".localhost") || names.contains(name)
    }
}
