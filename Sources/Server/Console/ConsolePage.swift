// The console's one page, joined from the files in Page/. Its content security policy names the script and the styles
// by their hashes, so a browser runs nothing else. Anybody may fetch the page: it must never depend on the node.
import Crypto
import EmbeddedFiles
import Foundation
import HTTPTypes
import Hummingbird
import NIOCore

/// The answer to `GET /`.
struct ConsolePage: Sendable {
    let html: ByteBuffer
    let policy: String

    init() {
        let style = EmbeddedFiles.consoleCSS
        let script = EmbeddedFiles.consoleScript
        html = ByteBuffer(
            string: EmbeddedFiles.consoleHTML
                .replacing("</style>", with: style + "</style>").replacing("</script>", with: script + "</script>"))
        policy =
            "default-src 'none'; script-src \(Self.source(script)); style-src \(Self.source(style)); "
            + "connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    }

    /// A browser hashes the text after it has turned CR LF into LF.
    private static func source(_ text: String) -> String {
        let digest = SHA256.hash(data: Array(text.utf8).filter { $0 != UInt8(ascii: "\r") })
        return "'sha256-\(Data(digest).base64EncodedString())'"
    }

    var response: Response { .console("text/html", .init(byteBuffer: html), policy: policy) }
}

extension Response {
    /// An answer that a browser neither stores nor takes for another type.
    static func console(_ type: String, _ body: ResponseBody, policy: String = "default-src 'none'") -> Response {
        let headers: HTTPFields = [
            .contentType: "\(type); charset=utf-8", .contentSecurityPolicy: policy, .cacheControl: "no-store",
            .xContentTypeOptions: "nosniff", .crossOriginResourcePolicy: "same-origin",
        ]
        return Response(status: .ok, headers: headers, body: body)
    }
}
