// Parses option values. The error for an unknown value lists the valid ones.
package import ArgumentParser
package import IOBackend
package import Memory
package import Storage
import UserInput

/// An enumeration whose cases a user may type on the command line in any usual spelling.
package protocol TypedArgument: ExpressibleByArgument, CaseIterable, RawRepresentable<String> {}

extension TypedArgument {
    package init?(argument: String) { self.init(typed: argument) }
}

package enum OptionValue {
    package static func io(_ word: String) throws -> IOBackendKind { try parse("io", word) }
    package static func allocator(_ word: String) throws -> AllocatorKind { try parse("allocator", word) }
    package static func engine(_ word: String) throws -> StorageEngineKind { try parse("engine", word) }

    /// The plain spelling of an `--io` that LoadGen passes on. The servers refuse an unknown one.
    package static func ioName(_ word: String) -> String { IOBackendKind(typed: word)?.rawValue ?? word }

    /// Refuses a value outside of `range`. Nil stands for an option that was not given.
    package static func check(_ name: String, _ value: Int?, _ range: ClosedRange<Int>) throws(LoadGenError) {
        guard let value, !range.contains(value) else { return }
        throw .usage("--\(name) must be between \(range.lowerBound) and \(range.upperBound)")
    }

    private static func parse<Value: RawRepresentable & CaseIterable>(
        _ name: String, _ word: String
    ) throws -> Value where Value.RawValue == String {
        guard let value = Value(typed: word) else {
            let words = Value.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("'\(word)' is not a value of --\(name); use one of \(words)")
        }
        return value
    }
}
