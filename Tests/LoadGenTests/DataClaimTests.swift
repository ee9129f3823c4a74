// A new run removes the data of dead runs and leaves the data of live runs alone.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabCluster
@testable import LoadCore

@Suite(.exclusive) struct DataClaimTests {
    private let parent = FileManager.default.temporaryDirectory.appendingPathComponent("claims-\(UUID())").path

    private func names() -> Set<String> {
        Set((try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? [])
    }

    /// Simulates a crashed run: its claim file exists, but no process holds the lock.
    private func abandon(_ name: String, keeps: Bool = false) throws {
        try FileManager.default.createDirectory(atPath: "\(parent)/\(name)/node1", withIntermediateDirectories: true)
        try Data("LoadGen's data\n1\n\(keeps ? "keep" : "")\n".utf8).write(
            to: URL(fileURLWithPath: "\(parent)/\(name).loadgen-claim"))
    }

    @Test func onlyDeadRunsAreCleared() throws {
        defer { try? FileManager.default.removeItem(atPath: parent) }
        let living = try DataClaim(parent + "/living")
        try FileManager.default.createDirectory(atPath: parent + "/living", withIntermediateDirectories: true)
        try FileManager.default.createDirectory(atPath: parent + "/somebody's", withIntermediateDirectories: true)
        try abandon("dead")
        try abandon("kept", keeps: true)
        let next = try DataClaim(parent + "/next")
        #expect(names() == ["living", "living.loadgen-claim", "somebody's", "kept", "next.loadgen-claim"])
        next.release()
        living.release()
        #expect(names() == ["living", "somebody's", "kept"])
    }

    @Test func whatOthersNamedSoStays() throws {
        defer { try? FileManager.default.removeItem(atPath: parent) }
        try FileManager.default.createDirectory(atPath: parent + "/theirs", withIntermediateDirectories: true)
        for (name, text) in [("theirs", "running since noon\n"), ("", "LoadGen's data\n1\n\n")] {
            try Data(text.utf8).write(to: URL(fileURLWithPath: "\(parent)/\(name).loadgen-claim"))
        }
        let before = names()
        #expect(DataClaim.clear(parent).isEmpty && names() == before)
    }

    /// A run that is killed between making its claim and writing into it leaves an empty one, and no folder yet.
    @Test func anEmptyClaimGoesAndNothingElse() throws {
        defer { try? FileManager.default.removeItem(atPath: parent) }
        try FileManager.default.createDirectory(atPath: parent + "/early", withIntermediateDirectories: true)
        try Data().write(to: URL(fileURLWithPath: parent + "/early.loadgen-claim"))
        #expect(DataClaim.clear(parent).isEmpty && names() == ["early"])
    }

    /// The next run kills servers that outlived their parent.
    @Test func serversOfADeadRunAreEnded() throws {
        defer { try? FileManager.default.removeItem(atPath: parent) }
        try abandon("dead")
        let server = try ChildProcess(
            executable: "/bin/sh", arguments: ["-c", "while :; do sleep 0.2; done", "--data", parent + "/dead/node1"],
            logPath: parent + "/log")
        let other = try ChildProcess(
            executable: "/bin/sh",
            arguments: ["-c", "while :; do sleep 0.2; done", "--data", parent + "/living/node1"],
            logPath: parent + "/log")
        defer { other.killNow() }
        try eventually("the server runs") { !DataClaim.processes(usingDataBelow: parent + "/dead").isEmpty }
        #expect(DataClaim.clear(parent).count == 1)
        #expect(server.waitForExit(seconds: 100) && server.status == .signalled(SIGKILL))
        #expect(other.status == .running)
        #expect(names() == ["log"])
    }
}
