// Measures a YAML text before any of it is built. libyaml limits only the nesting of the text. Yams hashes each key
// with its aliases expanded, and frees a chain of aliases by recursion, so a small file could hang or crash it. This
// file therefore counts the events of Yams's own libyaml first.
import CYaml

/// The size of a YAML node with all its aliases expanded.
struct YAMLSize {
    /// The most keys and values in one file: a few aliases can expand to billions.
    private static let valuesMax: Int = 10_000
    /// The most bytes of all keys and values, with aliases expanded. A file with more is refused.
    static let bytesMax: Int = 4 * 1024 * 1024
    /// The deepest nesting of mappings and lists. A deeper file is refused.
    static let depthMax: Int = 32

    private var values: Int = 0
    private var bytes: Int = 0

    /// Throws if the expanded text exceeds a limit. Syntax errors are left to Yams, which stops at the same place.
    /// - Complexity: O(n) in the bytes of the text.
    static func check(_ text: String) throws(JSONFailure) {
        // Unsafe: libyaml keeps pointers to the parser and to the input. Neither outlives this function.
        let parser: UnsafeMutablePointer<yaml_parser_t> = .allocate(capacity: 1)
        defer { parser.deallocate() }
        guard yaml_parser_initialize(parser) == 1 else {
            throw JSONFailure(what: "there is no memory to read it", line: 1, column: 1)
        }
        defer { yaml_parser_delete(parser) }
        let failure: JSONFailure? = (Array(text.utf8) + [0]).withUnsafeBufferPointer { input in
            yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
            yaml_parser_set_input_string(parser, input.baseAddress, input.count - 1)
            return excess(in: parser)
        }
        if let failure { throw failure }
    }

    private static func excess(in parser: UnsafeMutablePointer<yaml_parser_t>) -> JSONFailure? {
        var total = YAMLSize()
        var anchors: [String: YAMLSize] = [:]
        var parents: [(anchor: String?, before: YAMLSize)] = []
        var event = yaml_event_t()
        while yaml_parser_parse(parser, &event) == 1 {
            defer { yaml_event_delete(&event) }
            switch event.type {
            case YAML_STREAM_END_EVENT, YAML_NO_EVENT: return nil
            case YAML_SCALAR_EVENT:
                let size = YAMLSize(values: 1, bytes: event.data.scalar.length + tagBytes(of: event))
                if let anchor = name(event.data.scalar.anchor) { anchors[anchor] = size }
                total.add(size)
            case YAML_ALIAS_EVENT: total.add(anchors[name(event.data.alias.anchor) ?? ""] ?? YAMLSize(values: 1))
            case YAML_SEQUENCE_START_EVENT:
                parents.append((name(event.data.sequence_start.anchor), total))
                total.add(YAMLSize(values: 1, bytes: tagBytes(of: event)))
            case YAML_MAPPING_START_EVENT:
                parents.append((name(event.data.mapping_start.anchor), total))
                total.add(YAMLSize(values: 1, bytes: tagBytes(of: event)))
            case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT:
                guard let (label, before) = parents.popLast(), let anchor = label else { break }
                anchors[anchor] = YAMLSize(values: total.values - before.values, bytes: total.bytes - before.bytes)
            default: break
            }
            if let what = total.problem(atDepth: parents.count) {
                return JSONFailure(what: what, line: event.start_mark.line + 1, column: event.start_mark.column + 1)
            }
        }
        return nil
    }

    private static func name(_ text: UnsafeMutablePointer<UInt8>?) -> String? {
        text.map { String(cString: UnsafePointer<UInt8>($0)) }
    }

    /// A tag counts too, because a `%TAG` directive lets a short handle stand for a long prefix.
    private static func tagBytes(of event: yaml_event_t) -> Int {
        switch event.type {
        case YAML_SCALAR_EVENT: name(event.data.scalar.tag)?.utf8.count ?? 0
        case YAML_SEQUENCE_START_EVENT: name(event.data.sequence_start.tag)?.utf8.count ?? 0
        case YAML_MAPPING_START_EVENT: name(event.data.mapping_start.tag)?.utf8.count ?? 0
        default: 0
        }
    }

    /// The sums can't overflow: counting stops as soon as one of them passes its limit.
    private mutating func add(_ other: YAMLSize) {
        values += other.values
        bytes += other.bytes
    }

    private func problem(atDepth depth: Int) -> String? {
        if values > Self.valuesMax { return "it has more than \(Self.valuesMax) values, with aliases expanded" }
        if bytes > Self.bytesMax { return "it has more than \(Self.bytesMax) bytes of text, with aliases expanded" }
        return depth > Self.depthMax ? "it has more than \(Self.depthMax) levels" : nil
    }
}
