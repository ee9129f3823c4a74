// Reads server-sent events as a node writes them. An event counts only once its empty line has arrived, so a stream
// that breaks off never gives half of one.

/// Cuts the bytes of a stream into events.
struct EventStreamParser {
    struct Event: Hashable, Sendable {
        var name: String = ""
        var id: String?
        var data: [UInt8] = []
    }

    /// The longest line of an event; a longer one makes the command fail. Two of the longest values fit, even if JSON
    /// has escaped each of their bytes.
    static let lineBytesMax: Int = 256 * 1024 * 1024

    private var line: [UInt8] = []
    private var event: Event = Event()

    /// The events that the bytes complete; nil if a line is too long.
    mutating func events(in bytes: some Sequence<UInt8>) -> [Event]? {
        var events: [Event] = []
        for byte in bytes {
            guard byte == UInt8(ascii: "\n") else {
                line.append(byte)
                continue
            }
            if line.isEmpty {
                if !event.data.isEmpty { events.append(event) }
                event = Event()
            } else if let value = value(after: "data: ") {
                event.data = value
            } else if let value = value(after: "event: ") {
                event.name = String(decoding: value, as: UTF8.self)
            } else if let value = value(after: "id: ") {
                event.id = String(decoding: value, as: UTF8.self)
            }
            line = []
        }
        return line.count <= Self.lineBytesMax ? events : nil
    }

    private func value(after name: String) -> [UInt8]? {
        line.starts(with: name.utf8) ? Array(line.dropFirst(name.utf8.count)) : nil
    }
}
