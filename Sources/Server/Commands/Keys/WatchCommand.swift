// `Server watch`: prints changes of keys as they happen. If its node fails, it goes on at the next one from the last
// event that it printed. It must never skip a change: if one is no longer kept, it fails.
package import ArgumentParser
import AsyncHTTPClient
import Foundation
import NIOCore
import NIOHTTP1
import ServerConfig
import UserInput

/// Prints the changes of a key or a range.
package struct WatchCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "watch", abstract: "Prints the changes of a key or of a range, one a line, and waits for more.",
        discussion: """
            A line has the revision, put or delete, the key and the value, with tabs between them. Without a key or \
            a range it watches all keys. With several endpoints, it continues at another one if its node fails.

              \(ProgramName.server) watch config/colour
              \(ProgramName.server) watch --prefix config/ --endpoint :8001,:8002,:8003
              \(ProgramName.server) watch locks/backup --revision 13 --max-events 1
            """)

    /// A node sends its position every 15 s. After this much silence it counts as gone, and the next node is tried.
    static let silenceMax: TimeAmount = .seconds(20)
    /// How long the command searches for another node after a stream has ended. Then it fails.
    static let resumeTimeMax: Duration = .seconds(60)

    @Argument(help: "The key.")
    var key: String?
    @OptionGroup var range: RangeOptions
    @Option(parsing: .unconditional, help: "Begin with the changes of this revision instead of new ones.")
    var revision: UInt64?
    @Option(parsing: .unconditional, help: "End after this many changes.", transform: TypedOption.count)
    var maxEvents: UInt64?
    @Flag(help: "With --format json, add the record that each change replaced. It needs --history on.")
    var previous: Bool = false
    @Option(help: "text, hex, or json with each key's revisions, lease and deadline.")
    var format: RecordFormat = .text
    @OptionGroup var options: KeyOptions

    package init() {}

    package func validate() throws {
        if let key { try KeyOptions.check(key: key) }
        guard key == nil || !range.isGiven else { throw ValidationError("Give a key or a range, not both.") }
        guard revision != 0 else { throw ValidationError("The first revision is 1.") }
        guard !previous || format == .json else { throw ValidationError("--previous needs --format json.") }
    }

    /// The position of the last printed event.
    private struct Progress: Sendable {
        /// Nil until a stream has begun.
        var eventID: String?
        var eventsLeft: UInt64
        /// Whether the current stream had an event before its end.
        var hasBegun: Bool = false
    }

    /// Why a stream has ended.
    private enum End: Sendable {
        case done
        case failed(CommandError)
        /// Another attempt may work.
        case interrupted(CommandError, hadBegun: Bool)
    }

    package func run() async throws {
        var query = try range.query(options) + ["previous=\(previous)"]
        if let key { query.append(try options.parameter("key", key)) }
        if let revision { query.append("revision=\(revision)") }
        let request = HTTPCall.Request(
            method: "GET", path: "/v1/watch", query: query.joined(separator: "&"), readTimeout: Self.silenceMax)
        try await OutputBuffer.around { try await follow(request, to: $0) }
    }

    private func follow(_ first: HTTPCall.Request, to output: OutputBuffer) async throws {
        var request = first
        var progress = Progress(eventsLeft: maxEvents ?? .max)
        var deadline: ContinuousClock.Instant = .now + BrokerOptions.timeout
        while progress.eventsLeft > 0, !Task.isCancelled {
            let call = try await HTTPCall.toAny(of: options.node.endpoint, security: options.node.security)
            if let id = progress.eventID { request.headers = ["Last-Event-ID": id] }
            var end: End
            do {
                (progress, end) = try await call.send(request) { [progress] response in
                    try await read(response, of: call, from: progress, to: output)
                }
            } catch let error as CommandError where progress.eventID != nil {
                end = .interrupted(error, hadBegun: false)
            }
            if Task.isCancelled { end = .done }
            switch end {
            case .done: return
            case .failed(let error): throw error
            case .interrupted(let error, hadBegun: true):
                StandardError.write(line: "\(ProgramName.server): warning: \(error); the watch continues")
                deadline = .now + Self.resumeTimeMax
            case .interrupted(let error, hadBegun: false):
                guard ContinuousClock.now < deadline else { throw error }
            }
            try? await Task.sleep(for: KeyOptions.pause)
        }
    }

    /// Prints the events of one answer. Once a stream has begun it throws nothing, so that its progress is never lost.
    private func read(
        _ response: HTTPClientResponse, of call: HTTPCall, from start: Progress, to output: OutputBuffer
    ) async throws -> (Progress, End) {
        guard response.status == .ok else {
            let content = try await response.body.collect(upTo: HTTPCall.answerBytesMax)
            let error = call.refusal(response.status, Data(content.readableBytesView), path: "/v1")
            let isPassing = response.status.code >= 500 || response.status == .tooManyRequests
            return (start, isPassing ? .interrupted(error, hadBegun: false) : .failed(error))
        }
        var progress = start
        progress.hasBegun = false
        var parser = EventStreamParser()
        var chunks = response.body.makeAsyncIterator()
        while let chunk = try? await chunks.next() {
            guard let events = parser.events(in: chunk.readableBytesView) else {
                return (progress, .failed(call.unreadable))
            }
            for event in events {
                if let end = take(event, of: call, &progress, output) { return (progress, end) }
            }
        }
        return (progress, .interrupted(.failed("the connection to \(call.address) was lost"), hadBegun: true))
    }

    private func take(
        _ event: EventStreamParser.Event, of call: HTTPCall, _ progress: inout Progress, _ output: OutputBuffer
    ) -> End? {
        guard let document = KeyDocument(event.data) else { return .failed(call.unreadable) }
        if event.name == "end" {
            let error: CommandError = .failed("\(call.address): \(document.text("error") ?? "the watch has ended")")
            let isPassing = document.text("code") == "unavailable"
            return isPassing ? .interrupted(error, hadBegun: progress.hasBegun) : .failed(error)
        }
        progress.hasBegun = true
        progress.eventID = event.id ?? progress.eventID
        guard event.name == "put" || event.name == "delete" else { return nil }
        progress.eventsLeft -= 1
        do throws(CommandError) {
            let isRead = try output.append { $0 += document.line(in: format) }
            return isRead && progress.eventsLeft > 0 ? nil : .done
        } catch {
            return .failed(error)
        }
    }
}
