// Turns a symbol into a name that people can read. perf does not know Swift's mangling, and a machine that runs LoadGen
// may have no toolchain, but the runtime has the demangler.
import Glibc

enum SwiftSymbol {
    private typealias Demangle =
        @convention(c) (
            UnsafePointer<CChar>, Int, UnsafeMutablePointer<CChar>?, UnsafeMutablePointer<Int>?, UInt32
        ) -> UnsafeMutablePointer<CChar>?

    /// Unsafe: `Demangle` is the signature of swift_demangle, which is part of the runtime's ABI.
    private static let demangle: Demangle? = dlsym(nil, "swift_demangle").map { unsafeBitCast($0, to: Demangle.self) }

    /// `Storage.LSMStore.apply` for a symbol of Swift; any other as it is.
    static func name(_ symbol: String) -> String {
        // Unsafe: without a buffer of ours, the result comes from malloc.
        guard symbol.hasPrefix("$s"), let text = demangle?(symbol, symbol.utf8.count, nil, nil, 0) else {
            return symbol
        }
        defer { free(text) }
        return shortened(String(cString: text))
    }

    /// Leaves out generic arguments, parameters, results, and what the optimiser has done to the function.
    static func shortened(_ demangled: String) -> String {
        var text = demangled.replacing(" -> ", with: " → ").replacing(/\(extension in \w+\):/, with: "")
        // A private name stands in parentheses with its file's hash.
        text.replace(/\(([^() ]+) in _[0-9A-F]+\)/) { $0.1 }
        // Operators such as `<` have brackets without a partner, so only whole pairs go, from the inside out.
        for _ in 0..<32 {
            let shorter = text.replacing(/\([^()]*\)|<[^<>() ][^<>()]*>/, with: "")
            if shorter == text { break }
            text = shorter
        }
        text.replace(#/(?:generic (?:not re-abstracted )?|function signature )specialization +of |merged /#, with: "")
        let parts = text.split(separator: " in ").map { part in
            let end = [" →", " : ", " throws", " async", " with unmangled"].compactMap { part.firstRange(of: $0) }
            let name = part[..<(end.map(\.lowerBound).min() ?? part.endIndex)]
            return name.split(separator: " ").joined(separator: " ")
        }
        return parts.joined(separator: " in ")
    }
}
