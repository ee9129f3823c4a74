// A node's limit of open files, and the share that it reserves for uses other than partitions.
import Foundation
import StrataNode
import SuiteTraits
import Testing

@testable import ServerConfig

@Suite(.shared) struct DescriptorBudgetTests {
    @Test func aQuarterOfTheDescriptorsIsKeptForOthers() {
        #expect(GroupBudget.partitions(within: 1024) == 384)
        #expect(GroupBudget.partitions(within: 20_000) == 7500)
        #expect(GroupBudget.partitions(within: 100) == 0)
        #expect(GroupBudget.partitions(within: .max) == 6_917_529_027_641_081_856)
    }

    @Test func theSoftLimitOfOpenFilesIsRaised() {
        var limit = rlimit()
        _ = DescriptorLimit.raise()
        #expect(getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
        #expect(limit.rlim_cur == limit.rlim_max)
    }
}
