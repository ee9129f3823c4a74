// The URL of a receiver of metrics. Its user and password go into the header `Authorization`, never into a message.
import AsyncHTTPClient
import Foundation
import LoadCore
import NIOHTTP1

struct ReceiverURL: Sendable, CustomStringConvertible {
    /// Without the user and the password.
    private let parts: URLComponents
    private let authorization: String?

    /// Returns nil without a text. The error does not quote the text, in which a password could be anywhere.
    init?(_ text: String?, of option: String) throws(LoadGenError) {
        guard let text else { return nil }
        guard !text.contains(where: \.isWhitespace), var parts = URLComponents(string: text),
            ["http", "https"].contains(parts.scheme), parts.host?.isEmpty == false,
            // An @ after the host belongs to a password with a / or a ?, whose beginning was taken for the host.
            !text.contains("@") || parts.user != nil || parts.password != nil,
            !parts.percentEncodedPath.contains("@")
        else {
            throw .usage(
                "\(option) needs a URL such as http://127.0.0.1:9090; in a user or a password, percent-encode spaces "
                    + "and the characters / ? # %")
        }
        let pair = "\(parts.user ?? ""):\(parts.password ?? "")"
        authorization = pair == ":" ? nil : "Basic " + Data(pair.utf8).base64EncodedString()
        (parts.user, parts.password) = (nil, nil)
        self.parts = parts
    }

    /// Without the query, which may hold a token.
    var description: String {
        var shown = parts
        (shown.query, shown.fragment) = (nil, nil)
        return shown.string ?? ""
    }

    /// - Parameter path: is added to the URL's own; percent-encoded, and with a leading slash.
    func request(
        _ method: HTTPMethod, path: String = "", headers: HTTPHeaders, body: HTTPClient.Body
    ) throws -> HTTPClient.Request {
        var (parts, headers) = (parts, headers)
        if !path.isEmpty, parts.percentEncodedPath.hasSuffix("/") { parts.percentEncodedPath.removeLast() }
        parts.percentEncodedPath += path
        if let authorization { headers.add(name: "Authorization", value: authorization) }
        return try HTTPClient.Request(url: parts.string ?? "", method: method, headers: headers, body: body)
    }
}
