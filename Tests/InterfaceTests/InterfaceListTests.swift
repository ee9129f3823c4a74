// The comparison itself: it reports removals and additions, and recording cures only the additions.
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive) struct InterfaceListTests {
    @Test func recordingAcceptsAnAdditionButNoRemoval() throws {
        let folder = try TemporaryFolder()
        let list = InterfaceList(path: folder.path + "/list.txt")
        try list.record(["get(key:)", "put(key:)"])
        #expect(try list.problems(offered: ["get(key:)", "put(key:)"]) == [])

        let changed: Set = ["get(key:)", "put(name:)"]
        let problems = try list.problems(offered: changed)
        try #require(problems.count == 2)
        #expect(problems[0].hasPrefix("Removed or changed") && problems[0].hasSuffix(":\n  put(key:)"))
        #expect(problems[1].contains("STRATA_RECORD_INTERFACES=1") && problems[1].hasSuffix(":\n  put(name:)"))

        try list.record(changed)
        #expect(try list.problems(offered: changed) == [problems[0]])
        withExtendedLifetime(folder) {}
    }
}
