// The node's own log: JSON that any program reads, one level for all loggers, and the configuration that is read again
// while the node runs.
import Cluster
import Foundation
import Logging
import SuiteTraits
import Synchronization
import Testing

@testable import ServerConfig
@testable import ServerRuntime

/// What a node would have written to its log.
final class LoggedLines: Sendable {
    private let lines = Mutex<[String]>([])
    var all: [String] { lines.withLock { $0 } }
    func add(_ line: String) { lines.withLock { $0.append(line) } }
}

@Suite(.shared) struct NodeLogTests {
    private func logger(_ lines: LoggedLines, _ level: LogLevelControl) -> Logger {
        Logger(label: "test") { NodeLogHandler(label: $0, format: .json, control: level) { lines.add($0) } }
    }

    @Test func aLineIsOneObject() throws {
        let lines = LoggedLines()
        var logger = logger(lines, LogLevelControl(.info))
        logger[metadataKey: "node"] = "node1"
        logger.notice("a \"quoted\"\nmessage/path", metadata: ["peer": "node2", "level": "7", "list": ["a", "b"]])
        let line = try #require(lines.all.first)
        #expect(line.hasSuffix("}\n") && line.dropLast().allSatisfy { $0 != "\n" })
        let fields = try JSONDecoder().decode([String: String].self, from: Data(line.utf8))
        #expect(fields["message"] == "a \"quoted\"\nmessage/path" && fields["level"] == "notice")
        #expect(fields["node"] == "node1" && fields["peer"] == "node2" && fields["level_"] == "7")
        let time = try #require(fields["time"])
        #expect(time.wholeMatch(of: /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/) != nil, "\(time)")
    }

    @Test func aClientsTextForgesNoLine() throws {
        let text = "a\nb\u{9b}\u{202e}"
        let event = NodeLogHandler.printable(
            LogEvent(
                level: .info, message: "\(text)", metadata: ["user": "\(text)"], source: nil, file: "", function: "",
                line: 0))
        let escaped = #"a\nb\u{9b}\u{202e}"#
        #expect(event.message.description == escaped && event.metadata == ["user": "\(escaped)"])
        let lines = LoggedLines()
        logger(lines, LogLevelControl(.info)).info("\(text)")
        let line = try #require(lines.all.first)
        #expect(line.utf8.allSatisfy { $0 < 0x80 })
        #expect(try JSONDecoder().decode([String: String].self, from: Data(line.utf8))["message"] == text)
    }

    @Test func oneLevelHoldsForAllLoggers() {
        let (lines, level) = (LoggedLines(), LogLevelControl(.info))
        let first = logger(lines, level)
        var second = logger(lines, level)
        second.logLevel = .trace
        second.debug("not wanted")
        level.level = .debug
        first.debug("wanted")
        #expect(lines.all.count == 1)
    }

    @Test func theConfigurationIsReadAgain() throws {
        let path = NSTemporaryDirectory() + "strata-reload-\(UUID().uuidString).yaml"
        defer { try? FileManager.default.removeItem(atPath: path) }
        func write(_ text: String) throws { try Data(text.utf8).write(to: URL(fileURLWithPath: path)) }
        try write("strata: {log: {level: info}, engine: lsm}")
        let sources = SettingSources(
            flags: SettingValues(source: "flags"), environment: SettingValues(source: "environment"), file: path)
        let (lines, level) = (LoggedLines(), LogLevelControl(.info))
        let started = try sources.effective()
        let node = try started.configuration()
        let service = ReloadService(
            sources: sources, started: started, node: node, level: level, logger: logger(lines, level))

        try write("strata: {log: {level: debug}, snapshot: {rate: 5}, engine: hashlog}")
        var running = service.reload(from: started)
        #expect(level.level == .debug && node.snapshots.bytesPerSecond.value == 5)
        #expect(lines.all[0].contains("log.level"), "\(lines.all)")
        #expect(lines.all[1].contains("wait for a restart") && lines.all[1].contains("engine"), "\(lines.all)")

        try write("strata: {log: {levle: info}}")
        running = service.reload(from: running)
        #expect(level.level == .debug, "a wrong file changes nothing")
        #expect(lines.all.last?.contains("did you mean 'strata.log.level'") == true, "\(lines.all)")
        #expect(running.given(.logLevel)?.text == "debug")
    }

    @Test func unservedRequestsAreSummedUp() {
        let now: [String: UInt64] = ["Put over http": 15, "Get over resp": 1, "Produce over grpc": 7]
        #expect(
            RefusalReport.message(["Put over http": 3, "Get over resp": 1], now)
                == "12 Put over http, 7 Produce over grpc")
        #expect(RefusalReport.message(now, now) == nil)
    }
}
