// Parsing of `traceparent` headers, and the trace file: OTLP JSON, one object per line.
import Foundation
import SuiteTraits
import Testing
import Tracing

@testable import FrontEndKit
@testable import ServerConfig

/// A trace file in a folder of its own, for the length of `body`.
/// - Returns: the spans that were written, in the order of their ends.
func withTraceFile(
    sampling: UInt64 = 0, bytesMax: UInt64 = TraceFile.bytesMax, _ body: (TraceFile, String) async throws -> Void
) async throws -> [OTLPSpan] {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("traces-\(UUID())")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: folder) }
    let path = folder.appendingPathComponent("traces.jsonl").path
    let file = try TraceFile(path: path, node: "node1", sampling: sampling, bytesMax: bytesMax)
    try await body(file, path)
    file.close()
    return try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").flatMap { line in
        let export = try JSONDecoder().decode(OTLPExport.self, from: Data(line.utf8))
        return export.resourceSpans.flatMap { $0.scopeSpans.flatMap(\.spans) }
    }
}

/// The ids that a client sends to have its request traced.
let exampleTrace = "4bf92f3577b34da6a3ce929d0e0e4736"
let exampleSpan = "00f067aa0ba902b7"
let exampleTraceparent = "00-\(exampleTrace)-\(exampleSpan)-01"

@Suite(.exclusive) struct TraceFileTests {
    @Test func aTraceparentIsRead() throws {
        let context = try #require(TraceContext(header: exampleTraceparent))
        #expect((context.trace, context.span) == (exampleTrace, exampleSpan) && context.isSampled)
        #expect(context.header == exampleTraceparent)
        #expect(TraceContext(header: "00-\(exampleTrace)-\(exampleSpan)-02")?.isSampled == false)
        #expect(TraceContext(header: "cc-\(exampleTrace)-\(exampleSpan)-01-what-comes") != nil, "a later version")
        let below = TraceContext(below: context, isSampled: true)
        #expect(below.trace == exampleTrace && below.parent == exampleSpan && below.span != exampleSpan)
    }

    @Test(arguments: [
        "", "-", "00", "\(exampleTraceparent)-more", "ff-\(exampleTrace)-\(exampleSpan)-01",
        "00-\(exampleTrace.uppercased())-\(exampleSpan)-01", "00-\(exampleTrace)-\(exampleSpan)-1",
        "00-\(exampleTrace)-\(exampleSpan)-é", "00-\(String(repeating: "0", count: 32))-\(exampleSpan)-01",
        "00-\(exampleTrace)-0000000000000000-01", "00-\(exampleSpan)-\(exampleTrace)-01",
    ])
    func anythingElseIsIgnored(text: String) {
        #expect(TraceContext(header: text) == nil)
    }

    @Test func aLineHasTheFieldsOfOTLP() async throws {
        var line = ""
        _ = try await withTraceFile(sampling: 1) { file, path in
            let span = file.startSpan("Put", context: .topLevel, ofKind: .server)
            span.attributes["count"] = 3
            span.attributes["topic"] = "a \"b\""
            span.setStatus(SpanStatus(code: .error, message: "no"))
            span.end()
            span.end()
            file.close()
            line = try String(contentsOfFile: path, encoding: .utf8)
        }
        let pattern =
            #/
            \{"resourceSpans":\[\{"resource":\{"attributes":\[
            \{"key":"service\.name","value":\{"stringValue":"strata"\}\},
            \{"key":"service\.instance\.id","value":\{"stringValue":"node1"\}\}\]\},
            "scopeSpans":\[\{"scope":\{"name":"strata","version":"[^"]+"\},"spans":\[\{"attributes":\[
            \{"key":"count","value":\{"intValue":"3"\}\},\{"key":"topic","value":\{"stringValue":"a\ \\"b\\""\}\}\],
            "endTimeUnixNano":"[0-9]{19}","kind":2,"name":"Put","spanId":"[0-9a-f]{16}",
            "startTimeUnixNano":"[0-9]{19}","status":\{"code":2,"message":"no"\},"traceId":"[0-9a-f]{32}"
            \}\]\}\]\}\]\}\n
            /#
        #expect(line.wholeMatch(of: pattern) != nil, "\(line)")
    }

    @Test func aFullFileTakesThePlaceOfTheOneBefore() async throws {
        let spans = try await withTraceFile(sampling: 1, bytesMax: 2_000) { file, path in
            for number in 0..<20 { file.startSpan("\(number)", context: .topLevel).end() }
            file.close()
            let size = try FileManager.default.attributesOfItem(atPath: path + ".1")[.size] as? UInt64 ?? 0
            #expect(size > 1_000 && size <= 2_000)
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: (path as NSString).deletingLastPathComponent)
                    .count == 2)
        }
        #expect(spans.last?.name == "19" && spans.count < 10)
    }

    @Test func onlySampledRequestsAreWritten() async throws {
        let spans = try await withTraceFile(sampling: 0) { file, _ in
            let operation = RequestMetrics(tracer: file).operation("Put", of: .resp)
            #expect(operation.startSpan() == nil)
            operation.recordSpan(since: 0, .ok, now: 1)
            var unwanted = InstrumentationContext.topLevel
            unwanted.enter(try #require(TraceContext(header: "00-\(exampleTrace)-\(exampleSpan)-00")))
            #expect(operation.startSpan(below: unwanted) == nil)
            file.startSpan("below", context: unwanted).end()
        }
        #expect(spans.isEmpty)
        let others = try await withTraceFile(sampling: 1) { file, _ in
            RequestMetrics(tracer: file).operation("Put", of: .resp).recordSpan(since: 1_000, .failed, now: 3_000)
        }
        let span = try #require(others.first)
        #expect(UInt64(span.endTimeUnixNano)! - UInt64(span.startTimeUnixNano)! >= 2_000 && span.status?.code == 2)
        #expect(RequestMetrics().operation("Put", of: .resp).startSpan() == nil, "nobody traces")
    }

    @Test func aFolderThatDoesNotExistIsNamed() {
        #expect(throws: ServerError.self) { try TraceFile(path: "/nowhere/traces.jsonl", node: "a", sampling: 1) }
    }
}
