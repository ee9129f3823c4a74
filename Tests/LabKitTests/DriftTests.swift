import LabKit
import SuiteTraits
import Testing

@Suite(.shared) struct DriftTests {
    @Test func aLineIsFoundBelowASawTooth() throws {
        let sawTooth = (0..<100).map { Double($0 % 10) }
        let flat = try #require(Drift(sawTooth))
        #expect(abs(flat.growth) < 2)
        #expect(flat.isFlat(share: 0.5, amount: 0))
        let rising = try #require(Drift(sawTooth.enumerated().map { $0.element + Double($0.offset) }))
        #expect(rising.growth > 90 && rising.growth < 110)
        #expect(!rising.isFlat(share: 0.5, amount: 10))
    }

    @Test func oneSpikeIsNoTrend() throws {
        var values = [Double](repeating: 50, count: 30)
        values[29] = 5000
        #expect(try #require(Drift(values)).growth == 0)
    }

    @Test func twoSamplesSayNothing() {
        #expect(Drift([1, 2]) == nil)
    }
}
