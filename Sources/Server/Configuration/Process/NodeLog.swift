// The node's log: one line per event on standard error, as text or JSON. All loggers share one level, which can change
// at run time. A disabled line costs one atomic load; its message is never built.
import Base
import Foundation
package import Logging
import Synchronization

/// The format of log lines.
package enum LogFormat: String, Sendable, CaseIterable {
    /// `2026-12-19T23:30:00+0000 info strata: node=node1 [Server] node is running`
    case text
    /// One object with `level`, `message`, `source`, `time`, and the metadata, such as `node`.
    case json
}

/// The level of all loggers of a process.
package final class LogLevelControl: Sendable {
    private let place: Atomic<Int>

    package init(_ level: Logger.Level) {
        place = Atomic(Self.place(of: level))
    }

    package var level: Logger.Level {
        get { Logger.Level.allCases[place.load(ordering: .relaxed)] }
        set { place.store(Self.place(of: newValue), ordering: .relaxed) }
    }

    private static func place(of level: Logger.Level) -> Int { Logger.Level.allCases.firstIndex(of: level) ?? 0 }
}

package struct NodeLogHandler: LogHandler {
    private let control: LogLevelControl
    private let format: LogFormat
    private var text: StreamLogHandler
    private let write: @Sendable (String) -> Void

    /// `write` receives each JSON line, including its line feed.
    package init(
        label: String, format: LogFormat, control: LogLevelControl,
        write: @escaping @Sendable (String) -> Void = StandardError.write(_:)
    ) {
        self.control = control
        self.format = format
        self.write = write
        text = .standardError(label: label)
        text.logLevel = .trace
    }

    /// The process-wide level. Setting it on one logger has no effect.
    package var logLevel: Logger.Level {
        get { control.level }
        set {}
    }

    package var metadata: Logger.Metadata {
        get { text.metadata }
        set { text.metadata = newValue }
    }

    package var metadataProvider: Logger.MetadataProvider? {
        get { text.metadataProvider }
        set { text.metadataProvider = newValue }
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { text[metadataKey: key] }
        set { text[metadataKey: key] = newValue }
    }

    package func log(event: LogEvent) {
        switch format {
        case .text: text.log(event: Self.printable(event))
        case .json: write(json(event))
        }
    }

    /// Escapes the control characters in an event. Its texts may quote clients, which must not be able to forge a line.
    static func printable(_ event: LogEvent) -> LogEvent {
        var metadata = event.metadata ?? [:]
        if let error = event.error {
            metadata["error.message"] = "\(error)"
            metadata["error.type"] = "\(String(reflecting: type(of: error)))"
        }
        var printable = event
        printable.message = "\(event.message.description.printable)"
        printable.metadata = metadata.mapValues { .string("\($0)".printable) }
        printable.error = nil
        return printable
    }

    /// Formats an event as one line of JSON. Metadata values become top-level strings. A key that collides with a
    /// built-in field gets the suffix `_`.
    private func json(_ event: LogEvent) -> String {
        var fields = [
            "time": Date.now.formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true)),
            "level": event.level.rawValue, "message": event.message.description, "source": event.source,
        ]
        var metadata = text.metadata.merging(metadataProvider?.get() ?? [:]) { $1 }
        metadata.merge(event.metadata ?? [:]) { $1 }
        if let error = event.error { metadata["error"] = "\(error)" }
        for (name, value) in metadata { fields[fields[name] == nil ? name : name + "_"] = "\(value)" }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        // A dictionary of texts can always be encoded.
        let line = (try? encoder.encode(fields)).map { String(decoding: $0, as: UTF8.self) } ?? "{}"
        return line.printableJSON + "\n"
    }
}
