// One thing that a role allows, and its text form `ACTION:KIND[:PATTERN]`. Permissions only allow; none forbids. Names
// are compared byte by byte, never by Unicode equivalence.

/// What a caller does with a resource. No action implies another.
package enum Action: CaseIterable, Sendable {
    /// Reading a resource, writing to it, or administering it.
    case read, write, manage

    /// The word in a permission's text. It is not a raw value, because `==` would then compare strings.
    package var name: String {
        switch self {
        case .read: "read"
        case .write: "write"
        case .manage: "manage"
        }
    }
}

/// What a request touches.
package enum Resource: Hashable, Sendable {
    /// A topic, by name.
    case topic(String)
    /// A consumer group, by name.
    case group(String)
    /// A key of the key-value store.
    case key([UInt8])
    /// The cluster itself.
    case cluster
    /// The users and roles.
    case users

    /// The resource without its name.
    package var kind: Permission.Kind {
        switch self {
        case .topic: .topic
        case .group: .group
        case .key: .key
        case .cluster: .cluster
        case .users: .users
        }
    }
}

/// An action on one resource, or on all resources whose names have a prefix.
package struct Permission: Hashable, Sendable, LosslessStringConvertible {
    /// The kinds of resources.
    package enum Kind: CaseIterable, Sendable {
        /// The kind of the ``Resource`` case with the same name.
        case topic, group, key, cluster, users

        /// The word in a permission's text.
        package var name: String {
            switch self {
            case .topic: "topic"
            case .group: "group"
            case .key: "key"
            case .cluster: "cluster"
            case .users: "users"
            }
        }

        var hasNames: Bool { self != .cluster && self != .users }
    }

    /// The action that is allowed.
    package let action: Action
    /// The kind of resource on which it is allowed.
    package let kind: Kind
    /// The name or its prefix; empty for the cluster and the users.
    package let pattern: [UInt8]
    /// Whether longer names match too.
    package let isPrefix: Bool

    /// The narrowest permission that allows a request. A refusal can name it.
    package init(_ action: Action, _ resource: Resource) {
        self.action = action
        kind = resource.kind
        isPrefix = false
        switch resource {
        case .topic(let name), .group(let name): pattern = Array(name.utf8)
        case .key(let key): pattern = key
        case .cluster, .users: pattern = []
        }
    }

    /// Allows an action on every resource of a kind.
    package init(_ action: Action, every kind: Kind) {
        self.action = action
        self.kind = kind
        pattern = []
        isPrefix = kind.hasNames
    }

    /// Parses `read:topic:orders`, `write:key:app/*` or `manage:cluster`. `%XX` stands for any byte. A `*` may only
    /// stand at the end, so that nobody takes the pattern for a glob.
    package init?(_ text: String) {
        let parts = Array(text.utf8).split(separator: UInt8(ascii: ":"), maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count >= 2, let action = Action.allCases.first(where: { $0.name.utf8.elementsEqual(parts[0]) }),
            let kind = Kind.allCases.first(where: { $0.name.utf8.elementsEqual(parts[1]) }),
            kind.hasNames == (parts.count == 3)
        else { return nil }
        let written: ArraySlice<UInt8> = kind.hasNames ? parts[2] : []
        let isPrefix = written.last == UInt8(ascii: "*")
        guard let pattern = Self.unescape(written.dropLast(isPrefix ? 1 : 0)) else { return nil }
        self.action = action
        self.kind = kind
        self.pattern = pattern
        self.isPrefix = isPrefix
        guard isValid else { return nil }
    }

    /// The text form, in printable ASCII.
    package var description: String {
        var text = "\(action.name):\(kind.name)"
        guard kind.hasNames else { return text }
        text += ":"
        for byte in pattern {
            if (0x21...0x7e).contains(byte), !"%*".utf8.contains(byte) {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
            }
        }
        return isPrefix ? text + "*" : text
    }

    /// Whether a role can hold the permission.
    var isValid: Bool {
        pattern.count <= AccessLimits.patternBytesMax && (!kind.hasNames || isPrefix || !pattern.isEmpty)
    }

    private static func unescape(_ written: ArraySlice<UInt8>) -> [UInt8]? {
        func digit(_ byte: UInt8?) -> Int? { byte.flatMap { Character(Unicode.Scalar($0)).hexDigitValue } }
        var rest = written
        var bytes: [UInt8] = []
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "*"): return nil
            case UInt8(ascii: "%"):
                guard let high = digit(rest.popFirst()), let low = digit(rest.popFirst()) else { return nil }
                bytes.append(UInt8(high * 16 + low))
            default: bytes.append(byte)
            }
        }
        return bytes
    }
}
