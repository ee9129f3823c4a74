// The events of a watch, however its stream is cut.
import LabKit
import LabScenarios
import SuiteTraits
import Testing

@Suite(.shared) struct WatchEventReaderTests {
    private static let stream = Array(
        """
        event: ready\nid: 4\ndata: {"revision":4}\n
        event: put\nid: 5.1\ndata: {"type":"put","key":"a","value":"x: y","modRevision":5}\n
        event: delete\nid: 5\ndata: {"type":"delete","key":"b","modRevision":5}\n
        event: progress\nid: 9\ndata: {"revision":9}\n\n
        """.utf8)

    @Test func aRevisionIsHandedOnWholeOrNotAtAll() {
        let whole: [KeyspaceWatcher.Event] = [
            .init("a", "x: y", revision: 5, time: 1), .init("b", nil, revision: 5, time: 1),
        ]
        for cut in 0...Self.stream.count {
            var (reader, watcher) = (WatchEventReader(), KeyspaceWatcher(from: 5))
            reader.read(Self.stream[..<cut], at: 1, into: &watcher)
            #expect(watcher.spans[0].events == (watcher.next > 5 ? whole : []), "cut at \(cut)")
            reader.read(Self.stream[cut...], at: 1, into: &watcher)
            #expect(watcher.spans[0].events == whole && watcher.next == 10, "cut at \(cut)")
        }
    }
}
