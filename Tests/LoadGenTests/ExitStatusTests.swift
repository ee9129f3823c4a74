// The exit status of several runs: nothing that happens later hides lost data.
import LabKit
import SuiteTraits
import Testing

@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct ExitStatusTests {
    private let good = RunReport(
        run: "r", suite: "main", name: nil, command: [], started: .now(), seed: 1, nodes: 3,
        identity: RunIdentity(
            host: "h", backend: "b", allocator: "a", durability: "d", topology: "t", engine: "e", transport: "p"),
        environment: RunEnvironment.capture(dataFolder: "/", checkout: nil))

    private func status(_ runs: Result<RunReport, LoadGenError>...) -> LoadCore.ExitStatus {
        do throws(LoadGenError) {
            return try LabRun.runInOrder(runs, isStrict: false) { (run) throws(LoadGenError) in try run.get() }
        } catch {
            return error.exitCode
        }
    }

    @Test func laterRunsDoNotHideLostData() {
        var (lost, aborted, failed) = (good, good, good)
        lost.checks = [Check("lost", passed: false, detail: "", isAboutData: true)]
        aborted.state = .aborted
        failed.state = .failed
        #expect(status(.success(lost), .success(aborted)) == .dataLost)
        #expect(status(.success(lost), .failure(.interrupted)) == .dataLost)
        #expect(status(.success(lost), .failure(.cluster("no start"))) == .dataLost)
        #expect(status(.success(failed), .success(aborted), .success(lost)) == .interrupted)
        #expect(status(.success(good), .failure(.cluster("no start"))) == .failed)
    }
}
