// The one writer of the Prometheus text format 0.0.4: `/metrics`, LoadGen's result files and everything between.
// Families in the order of the caller, HELP and TYPE once each, values escaped. It keeps no state between texts.

/// Builds one exposition text.
public struct PrometheusText: Sendable {
    /// The type of a metric family.
    public enum Kind: String, Sendable {
        /// A Prometheus metric type, as written in the TYPE line.
        case gauge, counter, histogram, summary
    }

    /// A label and its value; values may hold anything, names are `[a-zA-Z_][a-zA-Z0-9_]*`.
    public typealias Label = (name: String, value: String)

    /// The text written so far.
    public private(set) var text = ""
    /// Families begun so far; a text has tens of them, so a list is enough.
    private var families: [String] = []

    /// Creates an empty text.
    public init() {}

    /// Begins a family; its samples must follow before the next one begins. HELP and TYPE are written the first time
    /// only.
    public mutating func family(_ name: String, _ kind: Kind, _ help: String) {
        if families.contains(name) { return }
        families.append(name)
        text += "# HELP \(name) \(Self.escaped(help, quotes: false))\n# TYPE \(name) \(kind.rawValue)\n"
    }

    /// Appends one sample, escaping its label values.
    public mutating func sample(_ name: String, _ labels: [Label] = [], _ value: Double) {
        sample(name, rendered: Self.rendered(labels), value)
    }

    /// Appends one sample whose labels are already rendered, for hot paths.
    public mutating func sample(_ name: String, rendered labels: String, _ value: Double) {
        text += name
        text += labels
        text += " "
        text += Self.number(value)
        text += "\n"
    }

    /// Appends the bucket, sum and count samples of one histogram.
    ///
    /// `buckets` lists ascending upper bounds in seconds, each with its cumulative count.
    public mutating func histogram(
        _ name: String, _ labels: [Label], buckets: some Sequence<(seconds: Double, count: UInt64)>, count: UInt64,
        sum: Double
    ) {
        for bucket in buckets {
            sample(name + "_bucket", labels + [("le", Self.number(bucket.seconds))], Double(bucket.count))
        }
        sample(name + "_bucket", labels + [("le", "+Inf")], Double(count))
        sample(name + "_sum", labels, sum)
        sample(name + "_count", labels, Double(count))
    }

    /// Appends the current samples of a ``Histogram``.
    public mutating func histogram(_ name: String, _ labels: [Label], _ histogram: Histogram) {
        let cumulative = histogram.cumulative
        let buckets = zip(Histogram.bounds, cumulative).map { (seconds: Double($0) / 1e9, count: $1) }
        self.histogram(name, labels, buckets: buckets, count: cumulative.last ?? 0, sum: histogram.sumSeconds)
    }

    /// Formats labels as `{a="b",c="d"}`; returns an empty string if there are none.
    public static func rendered(_ labels: [Label]) -> String {
        guard !labels.isEmpty else { return "" }
        return "{" + labels.map { "\($0.name)=\"\(escaped($0.value, quotes: true))\"" }.joined(separator: ",") + "}"
    }

    /// Formats a number so that it reads back exactly. Whole numbers of up to 15 digits have no point.
    public static func number(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value > 0 ? "+Inf" : "-Inf" }
        return value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : "\(value)"
    }

    private static func escaped(_ text: String, quotes: Bool) -> String {
        var result = ""
        var rest = text.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            switch scalar {
            // A name may look like an escape already. Two names must never give one series.
            case "\\" where rest.starts(with: "u{".unicodeScalars): result += visible(scalar)
            case "\\": result += "\\\\"
            case "\n": result += "\\n"
            case "\"" where quotes: result += "\\\""
            case " "..."~": result.unicodeScalars.append(scalar)
            case _ where invisible.contains(scalar.properties.generalCategory): result += visible(scalar)
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }

    /// Such characters could move a terminal's cursor, or change the direction of writing.
    private static let invisible: [Unicode.GeneralCategory] = [.control, .format, .lineSeparator, .paragraphSeparator]

    /// The format has no escape for these characters, so the value itself becomes a text such as `\u{1b}`.
    private static func visible(_ scalar: Unicode.Scalar) -> String { "\\\\u{\(String(scalar.value, radix: 16))}" }
}
