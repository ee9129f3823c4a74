// Finds string literals in the sources. They only tell what to ask a running node; its answers decide what is offered.
import Foundation
import TestSupport

enum SourceText {
    /// The string literals without spaces or escapes, in the Swift files below `folder`.
    static func literals(in folder: String) throws -> Set<String> {
        let base = "\(InterfaceList.root)/\(folder)/"
        var literals: Set<String> = []
        for path in try FileManager.default.subpathsOfDirectory(atPath: base) where path.hasSuffix(".swift") {
            let bytes = try Data(contentsOf: URL(filePath: base + path))
            for part in bytes.split(separator: UInt8(ascii: "\"")) where part.allSatisfy(isPlain) {
                literals.insert(String(decoding: part, as: UTF8.self))
            }
        }
        return literals
    }

    private static func isPlain(_ byte: UInt8) -> Bool {
        byte > UInt8(ascii: " ") && byte != UInt8(ascii: "\\")
    }
}
