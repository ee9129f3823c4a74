// The options that choose what values and records contain.
import ArgumentParser
import Foundation
import LoadCore
import UserInput

struct PayloadOptions: ParsableArguments {
    @Option(
        help: """
            The percentage of each value or record that a compressor can save, from 0 to 100 (default: 0; records \
            with --compression: 50).
            """, transform: PayloadOptions.share)
    var compressibility: Double?

    @Option(
        help: "Values and records are this file, or chunks of it if their size is given.", transform: TypedOption.path)
    var payloadFile: String?

    /// Parses `50` or `50%`.
    private static func share(_ text: String) throws -> Double {
        let word = TypedValue.trimmed(text)
        let hasSign = word.hasSuffix("%")
        guard let percent = Double(TypedValue.trimmed(String(word.dropLast(hasSign ? 1 : 0)))),
            (0...100).contains(percent)
        else { throw InputError("\(TypedValue.quoted(text)) is not a percentage from 0 to 100; write for example 50") }
        // Other tools take a fraction here.
        guard hasSign || percent == 0 || percent >= 1 else {
            throw InputError("\(TypedValue.quoted(text)) is less than one percent; for a half write 50")
        }
        return percent / 100
    }

    /// Reads the file, if there is one. Nil if neither option is given.
    func payload() throws(LoadGenError) -> Payload? {
        guard let payloadFile else { return compressibility.map(Payload.compressible) }
        guard compressibility == nil else { throw .usage("give --payload-file or --compressibility, not both") }
        // Not a pipe: generators and the samples of a comparison each read it again.
        let url = URL(fileURLWithPath: payloadFile)
        let found = try? FileManager.default.attributesOfItem(atPath: url.resolvingSymlinksInPath().path)
        let name = "--payload-file \(TypedValue.quoted(payloadFile))"
        guard found?[.type] as? FileAttributeType == .typeRegular else { throw .usage("\(name) is not a file") }
        let bytes: Data
        do {
            bytes = try FileHandle(forReadingFrom: url).read(upToCount: Payload.fileBytesMax + 1) ?? Data()
        } catch {
            throw .usage("\(name) can't be read: \(error.localizedDescription)")
        }
        guard (1...Payload.fileBytesMax).contains(bytes.count) else {
            throw .usage("\(name) must have from 1 byte to \(Payload.fileBytesMax >> 20) MiB")
        }
        return .file(name: url.lastPathComponent, bytes: Array(bytes))
    }
}

extension Payload {
    /// The size of values that are the whole file; nil without a file.
    /// - Parameter option: the option that sets another size, for the error message.
    func wholeSize(within sizes: ClosedRange<Int>, else option: String) throws(LoadGenError) -> Int? {
        guard case .file(_, let bytes) = self else { return nil }
        guard sizes.contains(bytes.count) else {
            throw .usage(
                "--payload-file has \(bytes.count) bytes, and a value has \(sizes.lowerBound) to \(sizes.upperBound); "
                    + "add --\(option)")
        }
        return bytes.count
    }
}
