// Parses option values. The error for an unknown value lists the valid ones.
import ArgumentParser
import IOBackend
import Memory
import Storage

enum SwitchWord {
    static func io(_ word: String) throws -> IOBackendKind { try position(of: "io", word) }
    static func allocator(_ word: String) throws -> AllocatorKind { try position(of: "allocator", word) }
    static func engine(_ word: String) throws -> StorageEngineKind { try position(of: "engine", word) }

    private static func position<Switch: RawRepresentable & CaseIterable>(
        of name: String, _ word: String
    ) throws -> Switch where Switch.RawValue == String {
        guard let position = Switch(rawValue: word) else {
            let words = Switch.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("'\(word)' is no position of --\(name); take one of \(words)")
        }
        return position
    }
}
