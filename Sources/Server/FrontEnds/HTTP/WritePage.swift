// The page that a browser gets for `GET /put`. A browser also opens addresses that nobody has asked for: it prefetches,
// follows redirects and restores tabs. So only the page's button writes. Key and value must never become markup, and no
// other page may frame this one.
import Base
import HTTPTypes
import Hummingbird
import NIOCore

/// Asks the user of a browser to confirm a write.
struct WritePage {
    private static let policy: String =
        "default-src 'none'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

    let key: [UInt8]
    let value: [UInt8]

    /// The status is 403, so that no script takes the page for a write that has happened.
    var response: Response {
        let headers: HTTPFields = [
            .contentType: "text/html; charset=utf-8", .contentSecurityPolicy: Self.policy, .cacheControl: "no-store",
            .xContentTypeOptions: "nosniff",
        ]
        return Response(status: .forbidden, headers: headers, body: .init(byteBuffer: ByteBuffer(string: html)))
    }

    /// A form without an action posts to the page's own address, with its query.
    private var html: String {
        """
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <meta name="color-scheme" content="light dark">
        <title>Write this key? · Strata</title>
        <h1>Write this key?</h1>
        <p>Nothing has been written yet. The button replaces the key's value, if it has one.</p>
        <dl>
        <dt>Key</dt><dd><pre id="key">\(Self.text(key))</pre></dd>
        <dt>Value</dt><dd><pre id="value">\(Self.text(value))</pre></dd>
        </dl>
        <form method="post"><button>Write</button></form>
        </html>

        """
    }

    /// Escapes by scalars: a combining mark makes another character of a `<`, but not for a browser.
    private static func text(_ bytes: [UInt8]) -> String {
        String(decoding: bytes, as: UTF8.self).printable.unicodeScalars.map { scalar in
            "&<>\"'".unicodeScalars.contains(scalar) ? "&#\(scalar.value);" : String(scalar)
        }.joined()
    }
}
