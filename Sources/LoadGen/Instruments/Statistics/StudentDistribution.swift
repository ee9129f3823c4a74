// Student's t distribution with whole degrees of freedom, by the finite series of Abramowitz and Stegun, 26.7.3 and
// 26.7.4. Tails are exact to about 10⁻¹⁵.
internal import Glibc

struct StudentDistribution: Hashable, Sendable {
    /// At least 1.
    let degrees: Int

    /// The probability of a value at least as far from zero as `point`.
    /// - Complexity: O(degrees).
    func twoSided(_ point: Double) -> Double { tail(angle: atan(abs(point) / Double(degrees).squareRoot())) }

    /// The positive point whose ``twoSided(_:)`` is `probability`, by bisection.
    func point(twoSided probability: Double) -> Double {
        var (low, high) = (0.0, Double.pi / 2)
        for _ in 0..<44 {
            let middle = (low + high) / 2
            if tail(angle: middle) > probability { low = middle } else { high = middle }
        }
        return tan(low) * Double(degrees).squareRoot()
    }

    private func tail(angle: Double) -> Double {
        let (sine, cosine) = (sin(angle), cos(angle))
        let isOdd = degrees % 2 == 1
        var term = isOdd ? cosine : 1
        var sum = 0.0
        var power = degrees % 2
        while power <= degrees - 2 {
            sum += term
            power += 2
            term *= cosine * cosine * Double(power - 1) / Double(power)
        }
        return max(0, 1 - (isOdd ? (angle + sine * sum) * 2 / Double.pi : sine * sum))
    }
}
