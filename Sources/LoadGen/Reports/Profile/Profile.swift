// Where the servers' processor time went during a load: samples of their call stacks.

/// A sampled profile, as run.json stores it.
package struct Profile: Codable, Hashable, Sendable {
    /// The functions of a stack, outermost first, and how often it was seen.
    typealias Stack = (functions: [String], samples: Int)

    /// The names of the functions, each once.
    private var functions: [String] = []
    /// Each holds indices of `functions`, outermost first, and the number of samples: `0;3;7 12`.
    private var stacks: [String] = []

    /// Reads the output of `perf script -F ip,sym`: a paragraph for each sample, a line for each call, innermost first.
    /// - Parameter name: gives the name to show for a symbol.
    package init(perfScript: [UInt8], name: (String) -> String) {
        var (bySymbol, byName): ([ArraySlice<UInt8>: Int], [String: Int]) = ([:], [:])
        var (counts, calls): ([[Int]: Int], [Int]) = ([:], [])
        for line in perfScript.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) + [[]] {
            let symbol = line.drop { $0 <= 32 }.drop { $0 > 32 }.dropFirst()
            if symbol.isEmpty {
                if !calls.isEmpty { counts[calls.reversed(), default: 0] += 1 }
                calls = []
            } else if let known = bySymbol[symbol] {
                calls.append(known)
            } else {
                let shown = name(String(decoding: symbol, as: UTF8.self)).replacing(";", with: ",")
                let index = byName[shown] ?? functions.count
                if index == functions.count { functions.append(shown) }
                (bySymbol[symbol], byName[shown]) = (index, index)
                calls.append(index)
            }
        }
        stacks = counts.map { $0.key.map(String.init).joined(separator: ";") + " \($0.value)" }.sorted()
    }

    /// The stacks with their function names. Malformed entries of a damaged file are left out.
    var resolved: [Stack] {
        stacks.compactMap { line in
            let parts = line.split(separator: " ")
            guard parts.count == 2, let samples = UInt32(parts[1]), samples > 0 else { return nil }
            let indices = parts[0].split(separator: ";").compactMap { Int($0) }.filter(functions.indices.contains)
            return indices.isEmpty ? nil : (indices.map { functions[$0] }, Int(samples))
        }
    }

    package var isEmpty: Bool { stacks.isEmpty }

    /// The format that speedscope and Brendan Gregg's flamegraph.pl read.
    var folded: String {
        resolved.map { "\($0.functions.joined(separator: ";")) \($0.samples)\n" }.sorted().joined()
    }

    /// The share of the samples that each function has by itself, without what it calls.
    package var ownShares: [String: Double] {
        let all = resolved
        let total = Double(all.reduce(0) { $0 + $1.samples })
        return Dictionary(all.map { ($0.functions.last ?? "", Double($0.samples) / total) }, uniquingKeysWith: +)
    }

    /// The functions with the largest own shares.
    func hottest(_ count: Int) -> [(function: String, share: String)] {
        ownShares.sorted { ($0.value, $1.key) > ($1.value, $0.key) }.prefix(count).map {
            ($0.key, NumberText.fixed(100 * $0.value, 1) + " %")
        }
    }
}
