// The node's tracer for swift-distributed-tracing, enabled by --trace-file. A separate thread encodes and writes spans,
// so a request never waits for the file. Spans are dropped and counted if the queue is full or a write fails. A full
// file is rotated, and replaces the previous full one.
import Base
import Foundation
import Glibc
package import ServerConfig
import Synchronization
package import Telemetry
package import Tracing

/// Writes spans to a file.
package final class TraceFile: Tracer {
    /// The size limit of one file. At most one rotated file is kept.
    package static let bytesMax: UInt64 = 64 << 20
    /// The most spans in the queue. Further ones are dropped, and counted as `lost` in `strata_trace_spans_total`.
    static let waitingMax = 8192

    private struct Output {
        var file: FileHandle
        var byteCount: UInt64
    }

    private static let used = Atomic<Bool>(false)
    /// Whether this process has ever created a tracer. If not, callers skip looking up the trace context.
    static var isInUse: Bool { used.load(ordering: .relaxed) }

    private let node: String
    private let path: String
    private let sampling: UInt64
    private let bytesMax: UInt64
    private let thread: BlockingPool
    private let waiting = Atomic<Int>(0)
    /// Used by the writer thread; nil while the file can't be opened.
    private let output: Mutex<Output?>
    private let written = Counter()
    private let lost = Counter()

    /// Opens the file for appending, and creates it if needed. Each span carries the name `node`. One in `sampling`
    /// requests without a trace context is traced; 0 means none.
    /// - Throws: ``ServerError`` when the file can't be written.
    package init(path: String, node: String, sampling: UInt64, bytesMax: UInt64 = TraceFile.bytesMax)
        throws(ServerError)
    {
        guard let output = Self.open(path) else { throw Self.unwritable(path) }
        (self.path, self.node, self.sampling, self.bytesMax) = (path, node, sampling, bytesMax)
        self.output = Mutex(output)
        Self.used.store(true, ordering: .relaxed)
        thread = BlockingPool(name: "strata-traces", threads: 1, niceness: WorkerThread.bulkNiceness)
    }

    /// Throws if the file's folder is not writable, without creating anything. Accepts any path inside the data folder
    /// `data`, which may not exist yet.
    package static func check(_ path: String, data: String) throws(ServerError) {
        let folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
        let isMadeLater = (folder + "/").hasPrefix(URL(fileURLWithPath: data).path + "/")
        guard !isMadeLater, !FileManager.default.isWritableFile(atPath: folder) else { return }
        throw unwritable(path)
    }

    private static func unwritable(_ path: String) -> ServerError {
        .configuration("--trace-file \(path) can't be written; name a file in a folder that exists")
    }

    /// Decides at random whether to trace a request that has no trace context.
    func samplesNext() -> Bool { sampling > 0 && UInt64.random(in: 0..<sampling) == 0 }

    /// Writes the queued spans and stops the thread.
    package func close() { thread.stop() }

    package func write(to text: inout PrometheusText) {
        text.family("strata_trace_spans_total", .counter, "Spans that were written to the trace file, or lost.")
        text.sample("strata_trace_spans_total", [("result", "written")], Double(written.value))
        text.sample("strata_trace_spans_total", [("result", "lost")], Double(lost.value))
    }

    // MARK: the file

    /// Enqueues a span for writing.
    /// - Parameter span: builds the span from the node's name; runs on the writer thread.
    package func write(_ span: @escaping @Sendable (String) -> OTLPExport) {
        guard waiting.wrappingAdd(1, ordering: .relaxed).newValue <= Self.waitingMax else {
            waiting.wrappingSubtract(1, ordering: .relaxed)
            return lost.increment()
        }
        thread.run { [self] in
            defer { waiting.wrappingSubtract(1, ordering: .relaxed) }
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            let isWritten = (try? encoder.encode(span(node))).map { append($0 + [UInt8(ascii: "\n")]) } ?? false
            (isWritten ? written : lost).increment()
        }
    }

    private func append(_ line: Data) -> Bool {
        output.withLock { output in
            if let full = output, full.byteCount + UInt64(line.count) > bytesMax {
                // The file may have been moved or deleted.
                guard rename(path, path + ".1") == 0 || errno == ENOENT else { return false }
                output = nil
            }
            if output == nil { output = Self.open(path) }
            guard let file = output?.file, (try? file.write(contentsOf: line)) != nil else { return false }
            output?.byteCount += UInt64(line.count)
            return true
        }
    }

    private static func open(_ path: String) -> Output? {
        guard
            FileManager.default.fileExists(atPath: path) || FileManager.default.createFile(atPath: path, contents: nil),
            let file = FileHandle(forWritingAtPath: path), let end = try? file.seekToEnd()
        else { return nil }
        return Output(file: file, byteCount: end)
    }

    // MARK: Tracer

    package func startSpan<Instant: TracerInstant>(
        _ operationName: String, context: @autoclosure () -> InstrumentationContext, ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant, function: String, file fileID: String, line: UInt
    ) -> RecordedSpan {
        let context = context()
        let parent = context.trace
        return RecordedSpan(
            operationName, TraceContext(below: parent, isSampled: parent?.isSampled ?? samplesNext()), below: context,
            kind: kind, begun: instant().nanosecondsSinceEpoch, file: self)
    }

    package func forceFlush() {}

    package func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier, into context: inout InstrumentationContext, using extractor: Extract
    ) where Extract.Carrier == Carrier {
        if let found = extractor.extract(key: TraceContext.header, from: carrier).flatMap(TraceContext.init(header:)) {
            context.enter(found)
        }
    }

    package func inject<Carrier, Inject: Injector>(
        _ context: InstrumentationContext, into carrier: inout Carrier, using injector: Inject
    ) where Inject.Carrier == Carrier {
        guard let trace = context.trace else { return }
        injector.inject(trace.header, forKey: TraceContext.header, into: &carrier)
    }
}
