// What becomes of perf's samples: names, folded stacks, the flame graph, and the differences of two sides.
import Foundation
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabComparison
@testable import LabKit
@testable import LoadCore

@Suite(.shared) struct ProfileTests {
    private let profile = Profile(
        perfScript: Array(
            """

            \tffffffff81 copy<a;b>
            \t      55aa $s4main4workyyF
            \t      55a0 main

            \t      55ab $s4main4workyyF
            \t      55a0 main

            \t      55ac $s4main4workyySiF
            \t      55a0 main

            \t         0 [unknown]
            """.utf8), name: SwiftSymbol.name)

    @Test func samplesBecomeFoldedStacks() throws {
        #expect(profile.folded == "[unknown] 1\nmain;main.work 2\nmain;main.work;copy<a,b> 1\n")
        #expect(profile.ownShares == ["main.work": 0.5, "copy<a,b>": 0.25, "[unknown]": 0.25])
        let damaged = #"{"functions": ["a"], "stacks": ["0;7 2", "9 1", "0 -1", "0", "0 99999999999999"]}"#
        #expect(try JSONDecoder().decode(Profile.self, from: Data(damaged.utf8)).folded == "a 2\n")
    }

    @Test func aBoxIsAsWideAsItsShareOfTheCaller() {
        let page = FlameGraph.section(profile)
        #expect(
            page.contains(#/width: 75.00%[^>]*><[^>]*main: 75.0 %.*width: 100.00%.*width: 33.33%.*copy&lt;a,b&gt;/#))
        #expect(!page.contains("copy<"))
        #expect(page.ranges(of: "name=\"zoom\"").count == 5, "each function and the whole can be zoomed to")
    }

    @Test(arguments: [
        ("Storage.Store.get(_: Swift.Array<Swift.UInt8>) throws(Storage.E) -> Swift.Int?", "Storage.Store.get"),
        ("closure #1 (Swift.Int) -> () in A.B.run<A>(() -> A) async -> A", "closure #1 in A.B.run"),
        ("generic specialization <Swift.Int> of A.B.(step in _0F3A)() -> ()", "A.B.step"),
        ("(extension in A):Swift.Array.sum.getter : Swift.Int", "Swift.Array.sum.getter"),
        ("static A.Key.< infix(A.Key, A.Key) -> Swift.Bool", "static A.Key.< infix"),
    ])
    func namesAreShort(demangled: String, name: String) { #expect(SwiftSymbol.shortened(demangled) == name) }

    @Test func aBusyFunctionLeadsTheDifferences() {
        let rows = [ComparedRow("writes", .rate, isPrimary: true)]
        let work = Measurement(name: "writes", sides: ["A", "B"], rows: rows) { side, _, _ throws(LoadGenError) in
            SideOutcome(figures: [1], functionTimes: side == 0 ? ["copy": 9] : ["copy": 8, "<busy>": 4])
        }
        let result = SimulatedMachine().compare([work], .blocks(3))
        #expect(result.profileDifferences?.map(\.cells[0]) == ["+4.00 µs", "-1.00 µs"])
        #expect(ComparisonPage(result).markdown.contains("| +4.00 µs | \\<busy> | 0.00 → 4.00 on B |\n"))
        #expect(ComparisonPage.render(result).contains("&lt;busy&gt;"))
    }
}
