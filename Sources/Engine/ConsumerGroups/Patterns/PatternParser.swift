// Reads RE2's syntax (https://github.com/google/re2/wiki/Syntax). Names of topics are ASCII and have one line, so other
// characters match nothing, and of the flags only `i` matters. Greedy and lazy repetitions match the same whole names.

/// One bit for each ASCII character.
typealias ASCIISet = UInt128

indirect enum PatternNode {
    enum Anchor { case start, end, boundary(isWanted: Bool) }

    case one(ASCIISet)
    case anchor(Anchor)
    case sequence([PatternNode])
    /// It has at least one option.
    case choice([PatternNode])
    case repeated(PatternNode, least: Int, most: Int?)
}

struct PatternParser {
    private static let depthMax: Int = 64
    private static let repetitionsMax: Int = 1000

    private var rest: ArraySlice<Unicode.Scalar>
    private var ignoresCase: Bool = false

    static func parse(_ text: String) throws(GroupError) -> PatternNode {
        var parser = PatternParser(rest: Array(text.unicodeScalars)[...])
        let node = try parser.choice(depth: 0)
        guard parser.rest.isEmpty else { throw .invalidPattern("a ) has no (") }
        return node
    }

    private mutating func skip(_ text: String) -> Bool {
        guard rest.starts(with: text.unicodeScalars) else { return false }
        rest = rest.dropFirst(text.unicodeScalars.count)
        return true
    }

    /// Consumes the text up to and including `end`.
    private mutating func text(upTo end: Unicode.Scalar) throws(GroupError) -> String {
        let text = rest.prefix { $0 != end }
        guard text.count < rest.count else { throw .invalidPattern("a \(end) is missing") }
        rest = rest.dropFirst(text.count + 1)
        return String(String.UnicodeScalarView(text))
    }

    private mutating func choice(depth: Int) throws(GroupError) -> PatternNode {
        guard depth <= Self.depthMax else { throw .invalidPattern("its groups are nested too deeply") }
        var (options, parts): ([PatternNode], [PatternNode]) = ([], [])
        var isRepeated = false
        while let next = rest.first, next != ")" {
            if skip("|") {
                options.append(.sequence(exchange(&parts, with: [])))
            } else if let (least, most) = try repetition() {
                guard !exchange(&isRepeated, with: true), let last = parts.popLast() else {
                    throw .invalidPattern("a \(next) has nothing to repeat; write .* for any text")
                }
                parts.append(.repeated(last, least: least, most: most))
                _ = skip("?")
                continue
            } else if skip("\\Q") {
                while !skip("\\E"), let literal = rest.popFirst() { parts.append(.one(folded(.only(literal)))) }
            } else if let part = try atom(depth: depth) {
                parts.append(part)
            }
            isRepeated = false
        }
        return .choice(options + [.sequence(parts)])
    }

    /// A brace that begins no valid count is a literal.
    private mutating func repetition() throws(GroupError) -> (least: Int, most: Int?)? {
        if skip("*") { return (0, nil) }
        if skip("+") { return (1, nil) }
        if skip("?") { return (0, 1) }
        guard rest.first == "{" else { return nil }
        let inside = rest.dropFirst().prefix { $0 == "," || ASCIISet.digit.has($0) }
        let counts = inside.split(separator: ",", omittingEmptySubsequences: false)
            .map { $0.isEmpty ? nil : Int(String(String.UnicodeScalarView($0))) ?? .max }
        guard rest.dropFirst(inside.count + 1).first == "}", counts.count <= 2, let least = counts[0] else {
            return nil
        }
        let most = counts.count == 1 ? least : counts[1]
        guard least <= most ?? least, most ?? least <= Self.repetitionsMax else {
            throw .invalidPattern("a count of repetitions is above \(Self.repetitionsMax), or the larger one is first")
        }
        rest = rest.dropFirst(inside.count + 2)
        return (least, most)
    }

    /// Nil for flags that stand alone.
    private mutating func atom(depth: Int) throws(GroupError) -> PatternNode? {
        if skip("(") { return try group(depth: depth) }
        if skip("[") { return .one(try bracket()) }
        if skip(".") { return .one(.max) }
        if skip("^") || skip("\\A") { return .anchor(.start) }
        if skip("$") || skip("\\z") { return .anchor(.end) }
        if skip("\\b") { return .anchor(.boundary(isWanted: true)) }
        if skip("\\B") { return .anchor(.boundary(isWanted: false)) }
        if let set = try namedClass() { return .one(set) }
        let literal = try character()
        return .one(folded(.only(literal)))
    }

    private mutating func group(depth: Int) throws(GroupError) -> PatternNode? {
        let before = ignoresCase
        if skip("?P<") || skip("?<") {
            let name = try text(upTo: ">")
            guard !name.isEmpty, name.unicodeScalars.allSatisfy({ ASCIISet.word.has($0) }) else {
                throw Self.lookaround
            }
        } else if skip("?") {
            var isOn = true
            while !skip(":") {
                switch rest.popFirst() {
                case ")": return nil
                case "i": ignoresCase = isOn
                case "-" where isOn: isOn = false
                case "m", "s", "U": break
                default: throw Self.lookaround
                }
            }
        }
        let node = try choice(depth: depth + 1)
        guard skip(")") else { throw .invalidPattern("a ) is missing") }
        ignoresCase = before
        return node
    }

    private static let lookaround: GroupError = .invalidPattern(
        "a group has an unknown flag or a bad name; RE2 has no lookahead and no lookbehind")

    private mutating func bracket() throws(GroupError) -> ASCIISet {
        let isNegated = skip("^")
        var set: ASCIISet = 0
        repeat {
            if skip("[:") {
                let isOpposite = skip("^")
                let name = try text(upTo: ":")
                guard skip("]"), let named = ASCIISet.posixClasses[name] else { throw Self.unknownClass }
                set |= isOpposite ? ~folded(named) : named
            } else if let named = try namedClass() {
                set |= named
            } else {
                let low = try character()
                let high = try !rest.starts(with: "-]".unicodeScalars) && skip("-") ? character() : low
                guard low <= high else { throw .invalidPattern("a range of characters ends before it begins") }
                set |= .range(low, high)
            }
        } while !skip("]")
        return isNegated ? ~folded(set) : folded(set)
    }

    private mutating func namedClass() throws(GroupError) -> ASCIISet? {
        for (letter, set) in [("d", ASCIISet.digit), ("w", .word), ("s", .space)] where rest.first == "\\" {
            if skip("\\" + letter) { return set }
            if skip("\\" + letter.uppercased()) { return ~set }
        }
        var isOpposite = skip("\\P")
        guard isOpposite || skip("\\p") else { return nil }
        if rest.starts(with: "{^".unicodeScalars) { isOpposite.toggle() }
        let name = try skip("{^") || skip("{") ? text(upTo: "}") : rest.popFirst().map(String.init) ?? ""
        guard let set = ASCIISet.unicodeClasses[name] else { throw Self.unknownClass }
        return isOpposite ? ~folded(set) : folded(set)
    }

    private static let unknownClass: GroupError = .invalidPattern("a class of characters is unknown; list them in [ ]")

    /// A literal, which may be escaped.
    private mutating func character() throws(GroupError) -> Unicode.Scalar {
        let isEscaped = skip("\\")
        guard let next = rest.popFirst() else { throw .invalidPattern("it ends in a \\, or a ] is missing") }
        guard isEscaped, next != "_", ASCIISet.word.has(next) else { return next }
        if let control = ["a": 7, "t": 9, "n": 10, "v": 11, "f": 12, "r": 13][next] as UInt8? {
            return Unicode.Scalar(control)
        }
        guard next == "x" else { throw .invalidPattern("\\\(next) is not a valid escape; RE2 has no backreferences") }
        let digits =
            try skip("{")
            ? text(upTo: "}") : String(String.UnicodeScalarView([rest.popFirst(), rest.popFirst()].map { $0 ?? " " }))
        guard let scalar = UInt32(digits, radix: 16).flatMap(Unicode.Scalar.init) else {
            throw .invalidPattern("\\x needs two hexadecimal digits")
        }
        return scalar
    }

    private func folded(_ set: ASCIISet) -> ASCIISet {
        ignoresCase ? set | (set & .upper) << 32 | (set & .lower) >> 32 : set
    }
}

extension ASCIISet {
    fileprivate static let digit: ASCIISet = range("0", "9")
    fileprivate static let upper: ASCIISet = range("A", "Z")
    fileprivate static let lower: ASCIISet = range("a", "z")
    fileprivate static let letter: ASCIISet = upper | lower
    fileprivate static let space: ASCIISet = range("\t", "\r") | only(" ")
    static let word: ASCIISet = letter | digit | only("_")

    fileprivate static let posixClasses: [String: ASCIISet] = [
        "alnum": letter | digit, "alpha": letter, "ascii": .max, "blank": only("\t") | only(" "),
        "cntrl": ~range(" ", "~"), "digit": digit, "graph": range("!", "~"), "lower": lower, "print": range(" ", "~"),
        "punct": range("!", "~") & ~(letter | digit), "space": space, "upper": upper, "word": word,
        "xdigit": digit | range("A", "F") | range("a", "f"),
    ]
    /// Unicode classes, reduced to the characters that a topic's name can have.
    fileprivate static let unicodeClasses: [String: ASCIISet] = [
        "Any": .max, "L": letter, "Latin": letter, "Lu": upper, "Ll": lower, "N": digit, "Nd": digit,
        "P": only(".") | only("_") | only("-"),
    ]

    fileprivate static func only(_ scalar: Unicode.Scalar) -> ASCIISet { range(scalar, scalar) }

    /// A shift beyond the width gives 0, which leaves out what is not ASCII.
    fileprivate static func range(_ low: Unicode.Scalar, _ high: Unicode.Scalar) -> ASCIISet {
        ASCIISet.max << low.value & ~(ASCIISet.max << (high.value + 1))
    }

    func has(_ byte: UInt8) -> Bool { self >> byte & 1 == 1 }
    fileprivate func has(_ scalar: Unicode.Scalar) -> Bool { self >> scalar.value & 1 == 1 }
}
