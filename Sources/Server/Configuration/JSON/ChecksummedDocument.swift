// A JSON file with a checksum over its other fields, which detects truncation and changes.
import Cluster
import Foundation

package protocol ChecksummedDocument: Codable {
    /// FNV-1a over the other fields, as they are written; nil while it is computed.
    var checksum: String? { get set }
}

extension ChecksummedDocument {
    /// The file's bytes, with its keys in order.
    package func encoded() throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        return Array(try encoder.encode(self))
    }

    /// Computes the correct value of `checksum`.
    package func expectedChecksum() throws -> String {
        var other = self
        other.checksum = nil
        return String(fnv1a(try other.encoded()), radix: 16)
    }
}
