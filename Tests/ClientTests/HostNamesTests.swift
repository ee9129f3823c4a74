// Names with a resolver that hangs, fails or changes its answers.
import Dispatch
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import StrataClient

@Suite(.exclusive) struct HostNamesTests {
    private final class Resolver: Sendable {
        let answers = Mutex<[String: [String]]>([:])
        let asked = Mutex<[String]>([])
        /// Lookups of these names wait for `release`.
        let hanging = Mutex<Set<String>>([])
        let release = DispatchSemaphore(value: 0)

        func names(reuse: Duration = .zero, freshWait: Duration = .seconds(waitSecondsMax)) -> HostNames {
            HostNames(timing: HostNames.Timing(reuse: reuse, freshWait: freshWait)) { [self] host in
                let hangs = hanging.withLock { $0.contains(host) }
                asked.withLock { $0.append(host) }
                if hangs { release.wait() }
                return answers.withLock { $0[host] ?? [] }
            }
        }
    }

    private let resolver = Resolver()

    @Test func aNameThatHangsHasOneLookupAndHoldsUpNoOther() async throws {
        resolver.answers.withLock { $0 = ["slow": ["10.0.0.1"], "quick": ["10.0.0.2"]] }
        resolver.hanging.withLock { $0 = ["slow"] }
        let names = resolver.names(reuse: .seconds(3600))
        for _ in 0..<20 {
            await #expect(throws: HostNames.Failure.slow) { try await names.addresses(of: "slow", timeout: .zero) }
        }
        #expect(try await names.addresses(of: "quick") == ["10.0.0.2"])
        resolver.release.signal()
        #expect(try await names.addresses(of: "slow") == ["10.0.0.1"])
        #expect(resolver.asked.withLock { $0.sorted() } == ["quick", "slow"])
    }

    @Test func theLastGoodAddressServesWhileLookupsHang() async throws {
        resolver.answers.withLock { $0["n2"] = ["10.0.0.2"] }
        let names = resolver.names(freshWait: .zero)
        #expect(try await names.addresses(of: "n2") == ["10.0.0.2"])
        resolver.hanging.withLock { $0 = ["n2"] }
        resolver.answers.withLock { $0["n2"] = ["10.0.0.9"] }
        #expect(try await names.addresses(of: "n2") == ["10.0.0.2"])
        resolver.hanging.withLock { $0 = [] }
        resolver.release.signal()
        #expect(try await until { try await names.addresses(of: "n2") == ["10.0.0.9"] })
    }

    @Test func aFailedLookupKeepsTheAddressesAndAGoodOneReplacesThem() async throws {
        let names = resolver.names()
        await #expect(throws: HostNames.Failure.unknown) { try await names.addresses(of: "n2") }
        for (answer, expected) in [(["a", "b"], ["a", "b"]), ([], ["a", "b"]), (["c", "d"], ["c", "d"])] {
            resolver.answers.withLock { $0["n2"] = answer }
            #expect(try await names.addresses(of: "n2") == expected)
        }
        names.prefer("d", for: "n2")
        #expect(try await names.addresses(of: "n2") == ["d", "c"])
    }

    @Test func aNameThatFailsAtOnceIsNotAskedAtEveryDial() async {
        let names = resolver.names(reuse: .seconds(3600))
        for _ in 0..<20 { await #expect(throws: HostNames.Failure.unknown) { try await names.addresses(of: "gone") } }
        #expect(resolver.asked.withLock { $0 } == ["gone"])
    }

    @Test func anIPAddressNeedsNoLookup() async throws {
        for host in ["127.0.0.1", "::1"] { #expect(try await resolver.names().addresses(of: host) == [host]) }
        #expect(resolver.asked.withLock { $0.isEmpty })
        #expect(try await HostNames().addresses(of: "localhost").contains("127.0.0.1"))
    }
}
