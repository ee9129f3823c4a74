// `groups list` asks for several groups at a time, within a bound, and keeps their order.
import StrataClient
import SuiteTraits
import Synchronization
import Testing

@testable import ServerCommands

@Suite(.exclusive) struct GroupsListTests {
    private let names = (0..<100).map { "group\($0)" }

    @Test func requestsOverlapUpToTheBound() async throws {
        let bound = GroupsCommand.List.requestsMax
        let open = Mutex((now: 0, most: 0))
        let deadline = ContinuousClock.now + .seconds(30)
        let found = try await GroupsCommand.List.describeEach(names) { (name) async throws -> String in
            open.withLock { $0 = (now: $0.now + 1, most: max($0.most, $0.now + 1)) }
            while open.withLock({ $0.most }) < bound, ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(1))
            }
            open.withLock { $0.now -= 1 }
            return name
        }
        let most = open.withLock { $0.most }
        #expect(found == names)
        #expect(most == bound)
    }

    @Test func aDeletedGroupIsLeftOut() async throws {
        let found = try await GroupsCommand.List.describeEach(names) { (name) async throws -> String in
            if name == "group7" { throw ClientError(.unknownGroup, "it is gone") }
            return name
        }
        #expect(found == names.filter { $0 != "group7" })
    }

    @Test func anyOtherErrorFailsTheList() async {
        await #expect(throws: ClientError.self) {
            try await GroupsCommand.List.describeEach(names) { (name) async throws -> String in
                if name == "group70" { throw ClientError(.unavailable, "no leader") }
                return name
            }
        }
    }
}
