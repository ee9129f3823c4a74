// A long backup reports its progress at a fixed pace, however many groups it has. A short one is silent.
import SuiteTraits
import Synchronization
import Testing

@testable import ServerCommands

@Suite(.shared) struct BackupProgressTests {
    private let start = ContinuousClock.now

    @Test func manyGroupsGiveFewLines() {
        let lines = Mutex<[String]>([])
        let progress = BackupProgress(start: start) { line in lines.withLock { $0.append(line) } }
        for group in 1...500 {
            progress.note(copiedGroups: group, of: 500, now: start + .milliseconds(10 * group))
        }
        let printed = lines.withLock { $0 }
        #expect(printed == ["copied 200 of 500 groups, 0 bytes", "copied 400 of 500 groups, 0 bytes"])
    }

    @Test func oneLargeGroupShowsItsBytes() {
        let lines = Mutex<[String]>([])
        let progress = BackupProgress(start: start) { line in lines.withLock { $0.append(line) } }
        progress.note(copiedGroups: 1, of: 3, now: start)
        for second in 1...3 { progress.add(bytes: 100, now: start + .seconds(second)) }
        let printed = lines.withLock { $0 }
        #expect(printed == ["copied 1 of 3 groups, 200 bytes"])
    }
}
