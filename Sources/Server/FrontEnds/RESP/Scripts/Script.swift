// A script's text, a call of it, and the node's cache of texts.
import Base
import Cluster
import Crypto
import KeyValue
import Synchronization

/// A text that a client has sent. It may begin with a line like `#!lua flags=no-writes`.
struct Script: Sendable {
    /// The script's first line is not valid.
    struct Malformed: Error {
        let message: String
    }

    private static let flags: [String] = [
        "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
    ]

    let text: [UInt8]
    /// The script's digest, in lower-case hexadecimal digits.
    let digest: [UInt8]
    /// Where Lua begins. The end of the first line stays, so that errors name the right lines.
    private(set) var start: Int = 0
    /// Whether the script may write, as its `#!` line declares; nil without such a line.
    private(set) var writes: Bool?

    init(_ text: [UInt8], digest: [UInt8]) throws(Malformed) {
        (self.text, self.digest) = (text, digest)
        guard text.starts(with: "#!".utf8) else { return }
        guard let end = text.prefix(RESPLimits.lineBytesMax).firstIndex(of: UInt8(ascii: "\n")) else {
            throw Malformed(message: "Invalid script shebang")
        }
        let words = String(decoding: text[..<end], as: UTF8.self).split(whereSeparator: \.isWhitespace)
        var flags: [Substring] = []
        for word in words.dropFirst() {
            guard word.hasPrefix("flags=") else { throw Malformed(message: "Unknown lua shebang option: \(word)") }
            if word != "flags=" { flags += word.dropFirst(6).split(separator: ",", omittingEmptySubsequences: false) }
        }
        if let unknown = flags.first(where: { !Self.flags.contains(String($0)) }) {
            throw Malformed(message: "Unexpected flag in script shebang: \(unknown)")
        }
        let engine = words.first?.unicodeScalars.dropFirst(2).map(String.init).joined() ?? ""
        guard engine.lowercased() == "lua" else {
            throw Malformed(message: "Could not find scripting engine '\(engine)'")
        }
        (start, writes) = (end, !flags.contains("no-writes"))
    }

    /// The memory of the script in the cache.
    var byteCount: Int { text.capacity + 256 }

    static func digest(of text: [UInt8]) -> [UInt8] {
        var digits: [UInt8] = []
        digits.reserveCapacity(40)
        for byte in Insecure.SHA1.hash(data: text) {
            for half in [byte >> 4, byte & 15] { digits.append(half + (half < 10 ? 0x30 : 0x57)) }
        }
        return digits
    }
}

/// EVAL, EVALSHA, one of their `_RO` forms, or SCRIPT LOAD.
struct ScriptCall: Sendable {
    enum Source: Sendable {
        case text([UInt8])
        case digest([UInt8])
        /// SCRIPT, between the scripts of an EXEC.
        case control(ScriptControl)
    }

    enum Mode: Sendable { case writes, onlyReads, onlyLoads }

    let source: Source
    let mode: Mode
    /// KEYS, and then ARGV.
    var arguments: [[UInt8]] = []
    var keyCount: Int = 0
    var database: KeyDatabase = .zero

    /// The approximate memory that the call takes in Lua.
    var byteCount: Int {
        let textBytes = if case .text(let text) = source { text.count } else { 0 }
        return arguments.reduce(textBytes) { $0 + $1.count + 48 }
    }
}

/// A node's scripts as one attempt sees them. An attempt may be dropped, so its changes wait for its answer.
struct ScriptCacheDraft: Sendable {
    private let cache: ScriptCache
    private var isFlushed: Bool = false
    private var added: [[UInt8]: Script] = [:]

    init(of cache: ScriptCache) { self.cache = cache }

    func script(of digest: [UInt8]) -> Script? {
        if !added.isEmpty, let own = added[digest] { return own }
        return isFlushed ? nil : cache.script(of: digest)
    }

    /// Spares a known text its SHA-1. Nil may also mean that only ``script(of:)`` finds it.
    func script(withText text: [UInt8]) -> Script? { isFlushed ? nil : cache.script(withText: text) }

    mutating func insert(_ script: Script) { added[script.digest] = script }

    mutating func removeAll() { (isFlushed, added) = (true, [:]) }

    func commit() {
        if isFlushed { cache.removeAll() }
        for script in added.values { cache.insert(script) }
    }
}

/// The scripts that a node knows by their digests. It forgets those that were not used for the longest time.
final class ScriptCache: Sendable {
    /// The older half goes when the newer one is full.
    private struct Generations {
        /// By the hashes of their digests.
        private var newer: [KeyDigest: Script] = [:]
        private var older: [KeyDigest: Script] = [:]
        /// The scripts of `newer`, by the hashes of their texts.
        private var byText: [KeyDigest: Script] = [:]
        private var newerBytes: Int = 0
        private var olderBytes: Int = 0

        var byteCount: Int { newerBytes + olderBytes }

        func script(withText text: [UInt8]) -> Script? {
            byText[KeyDigest(text)].flatMap { $0.text == text ? $0 : nil }
        }

        mutating func script(of digest: [UInt8], bytesMax: Int) -> Script? {
            let hash = KeyDigest(digest)
            if let script = newer[hash] { return script.digest == digest ? script : nil }
            guard older[hash]?.digest == digest, let script = older.removeValue(forKey: hash) else { return nil }
            olderBytes -= script.byteCount
            insert(script, bytesMax: bytesMax)
            return script
        }

        mutating func insert(_ script: Script, bytesMax: Int) {
            if newer.count >= ScriptLimits.cachedMax || newerBytes >= bytesMax {
                Eviction.script.count(older.count)
                (older, olderBytes, newer, byText, newerBytes) = (newer, newerBytes, [:], [:], 0)
            }
            let former = newer.updateValue(script, forKey: KeyDigest(script.digest))
            newerBytes += script.byteCount - (former?.byteCount ?? 0)
            byText[KeyDigest(script.text)] = script
        }
    }

    private let scripts: Mutex<Generations> = Mutex(Generations())

    private let generationBytesMax: Int
    private let grant: MemoryGrant

    init(memory: MemoryBudget = .unlimited) {
        // The texts alone may have `cachedBytesMax` bytes.
        let wanted = ScriptLimits.cachedBytesMax + ScriptLimits.cachedMax * 256
        generationBytesMax = min(wanted, memory.shareBytes(of: .scripts) / 8)
        grant = MemoryGrant(for: .scripts, in: memory)
    }

    func script(of digest: [UInt8]) -> Script? { change { $0.script(of: digest, bytesMax: generationBytesMax) } }

    func script(withText text: [UInt8]) -> Script? { scripts.withLock { $0.script(withText: text) } }

    func insert(_ script: Script) { change { $0.insert(script, bytesMax: generationBytesMax) } }

    func removeAll() {
        // The texts are released outside the lock.
        _ = change { exchange(&$0, with: Generations()) }
    }

    private func change<Value: Sendable>(_ body: (inout Generations) -> Value) -> Value {
        scripts.withLock { scripts in
            let value = body(&scripts)
            if scripts.byteCount != grant.bytes { grant.resize(to: scripts.byteCount) }
            return value
        }
    }
}
