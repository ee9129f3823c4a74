// Decodes the Base64 of request bodies and of Basic credentials.
import Foundation

/// Base64 as clients write it: either alphabet of RFC 4648, with or without padding.
package enum Base64 {
    package static func decoded(_ text: [UInt8]) -> [UInt8]? {
        var text = text.map { byte in
            switch byte {
            case UInt8(ascii: "-"): UInt8(ascii: "+")
            case UInt8(ascii: "_"): UInt8(ascii: "/")
            default: byte
            }
        }
        if text.last != UInt8(ascii: "=") {
            text += Array(repeating: UInt8(ascii: "="), count: (4 - text.count % 4) % 4)
        }
        return Data(base64Encoded: Data(text)).map(Array.init)
    }
}
