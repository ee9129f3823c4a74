// The distributions by which a load chooses keys. The same seed gives the same choices.
import ArgumentParser
import Base
import Glibc
import UserInput

/// How operations are spread over keys, as the generators of YCSB do it.
enum KeyDistribution: Hashable, Sendable {
    /// Every key as often as the others.
    case uniform
    /// A few scattered keys get most operations. `skew`, the exponent, is above 0 and at most 3; YCSB uses 0.99.
    case zipf(skew: Double)
    /// As zipf, but the keys that were written last are the popular ones.
    case latest(skew: Double)
    /// A share of the keys takes a share of the operations, both above 0 and below 1.
    case hotspot(keys: Double, operations: Double)
    /// YCSB's `zipfian`: ten billion ranks are hashed onto the keys. It is much flatter than ``zipf(skew:)``.
    case scrambled
    /// Each key in turn.
    case sequential
    /// Popularity falls exponentially with age. The newest share of the keys takes a share of the operations.
    case exponential(keys: Double, operations: Double)

    static let usualSkew = 0.99
    /// The syntax of `--distribution`.
    static let form = """
        uniform, zipf, zipf:0.99, scrambled (YCSB's zipfian), latest, latest:0.99, sequential, hotspot:20/80 or \
        exponential:20/80 (percent of keys / of operations)
        """

    /// Nil for anything but ``form``.
    init?(parsing text: String) {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map {
            TypedValue.word(String($0))
        }
        let number = parts.count > 1 ? parts[1] : nil
        let skew = number.map { Double($0) ?? 0 } ?? Self.usualSkew
        let isSkew = skew > 0 && skew <= 3
        switch parts[0] {
        case "uniform" where number == nil: self = .uniform
        case "zipf" where isSkew, "zipfian" where isSkew: self = .zipf(skew: skew)
        case "latest" where isSkew: self = .latest(skew: skew)
        case "scrambled" where number == nil: self = .scrambled
        case "sequential" where number == nil: self = .sequential
        case "hotspot", "exponential":
            let shares = (number ?? "20/80").split(separator: "/").compactMap { Double($0) }.map { $0 / 100 }
            guard shares.count == 2, shares.allSatisfy({ $0 > 0 && $0 < 1 }) else { return nil }
            let (keys, operations) = (shares[0], shares[1])
            self =
                parts[0] == "hotspot"
                ? .hotspot(keys: keys, operations: operations) : .exponential(keys: keys, operations: operations)
        default: return nil
        }
    }

    /// As `--distribution` takes it.
    var argument: String {
        switch self {
        case .uniform: "uniform"
        case .zipf(let skew): "zipf:\(skew)"
        case .latest(let skew): "latest:\(skew)"
        case .hotspot(let keys, let operations): "hotspot:\(Float(keys * 100))/\(Float(operations * 100))"
        case .scrambled: "scrambled"
        case .sequential: "sequential"
        case .exponential(let keys, let operations): "exponential:\(Float(keys * 100))/\(Float(operations * 100))"
        }
    }

    /// For the title of a result.
    var text: String {
        switch self {
        case .uniform: "uniform"
        case .zipf(let skew): "zipf \(skew)"
        case .latest(let skew): "latest, zipf \(skew)"
        case .hotspot(let keys, let operations):
            "\(Int((operations * 100).rounded())) % of the operations on \(Int((keys * 100).rounded())) %"
        case .scrambled: "YCSB's scrambled zipfian"
        case .sequential: "sequential"
        case .exponential(let keys, let operations):
            "exponential, \(Self.hotspot(keys: keys, operations: operations).text)"
        }
    }
}

/// Draws indices into a list of keys that is ordered oldest first.
struct KeyChooser: Sendable {
    /// The constants of Gray et al., "Quickly generating billion-record synthetic databases" (SIGMOD 1994), which YCSB
    /// uses too. Each draw takes constant time.
    private struct Zipf: Sendable {
        let count: Double
        let zeta: Double
        let skew: Double
        let eta: Double

        /// - Parameter known: the sum of the weights of all ranks, if they are too many to add up.
        init(count: Int, skew: Double, zeta known: Double? = nil) {
            // The formula divides by 1 - skew.
            let skew = skew == 1 ? 0.999_999 : skew
            self.count = Double(count)
            self.skew = skew
            zeta = known ?? (1...count).reduce(0) { $0 + pow(Double($1), -skew) }
            let firstTwo = 1 + pow(0.5, skew)
            eta = count > 2 ? (1 - pow(2 / Double(count), 1 - skew)) / (1 - firstTwo / zeta) : 1
        }

        /// Draws a rank; 0 is the most popular.
        func rank(_ random: inout SeededRandom) -> Int {
            let share = Double(random.next() >> 11) / 0x1p53
            if share * zeta < 1 { return 0 }
            if share * zeta < 1 + pow(0.5, skew) { return 1 }
            let rank = count * pow(eta * share - eta + 1, 1 / (1 - skew))
            return Int(rank < count ? rank : count)
        }
    }

    private let distribution: KeyDistribution
    private let count: Int
    private let zipf: Zipf?
    /// Coprime to `count`, so that `rank * stride % count` is a permutation.
    private let stride: Int
    /// The next key of `sequential`.
    private var nextInSequence: Int = 0

    /// - Parameter count: the initial number of keys, at least 1. `latest` and `exponential` prefer keys added later.
    /// - Complexity: O(count) for a skewed distribution.
    init(_ distribution: KeyDistribution, count: Int) {
        precondition(count > 0, "a choice needs something to choose from")
        self.distribution = distribution
        self.count = count
        switch distribution {
        case .zipf(let skew), .latest(let skew): zipf = Zipf(count: count, skew: skew)
        case .scrambled: zipf = Zipf(count: 10_000_000_000, skew: KeyDistribution.usualSkew, zeta: 26.469_028_201_783)
        case .uniform, .hotspot, .sequential, .exponential: zipf = nil
        }
        var stride = max(1, Int(Double(count) * 0.618))
        while Self.commonFactor(stride, count) > 1 { stride += 1 }
        self.stride = stride
    }

    /// - Parameter present: the current number of keys, at least the initial number.
    /// - Returns: an index below `present`.
    mutating func next(_ random: inout SeededRandom, present: Int) -> Int {
        switch distribution {
        case .uniform: return random.below(present)
        case .zipf: return min(zipf?.rank(&random) ?? 0, count - 1) * stride % count
        case .latest: return present - 1 - min(zipf?.rank(&random) ?? 0, count - 1)
        case .hotspot(let keys, let operations):
            let hot = min(max(1, Int(Double(present) * keys)), present)
            let isHot = Double(random.next() >> 11) / 0x1p53 < operations || hot == present
            return isHot ? random.below(hot) : hot + random.below(present - hot)
        case .scrambled: return Int(Self.hash(zipf?.rank(&random) ?? 0) % UInt(count))
        case .sequential:
            defer { nextInSequence = (nextInSequence + 1) % count }
            return nextInSequence
        case .exponential(let keys, let operations):
            let decay = -log1p(-operations) / (Double(count) * keys)
            // The inverse of the distribution function, cut off at the oldest key.
            let age = -log1p(Double(random.next() >> 11) / 0x1p53 * expm1(-decay * Double(present))) / decay
            return age < Double(present) ? present - 1 - Int(age) : 0
        }
    }

    /// FNV-1a of a number's eight bytes, without its sign, as in YCSB. So the same ranks share a key.
    private static func hash(_ number: Int) -> UInt {
        var hash: UInt = 0xCBF2_9CE4_8422_2325
        for byte in 0..<8 { hash = (hash ^ UInt(number >> (8 * byte) & 0xFF)) &* 0x100_0000_01B3 }
        return Int(bitPattern: hash).magnitude
    }

    private static func commonFactor(_ first: Int, _ second: Int) -> Int {
        var (first, second) = (first, second)
        while second > 0 { (first, second) = (second, first % second) }
        return first
    }
}
