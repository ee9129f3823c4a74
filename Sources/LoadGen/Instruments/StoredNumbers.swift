// Checks the numbers of a stored result once, when it is read. Reports then add, scale and convert them freely.

/// Finds a number that no run can have measured.
package enum StoredNumbers {
    /// A stored run with a larger number is refused. As seconds, this still fits into 64 bits of milliseconds. As a
    /// count, thousands of them can be added.
    package static let magnitudeMax: Double = 1e15
    /// Fields that use all 64 bits, and that no report calculates with.
    private static let unbounded: Set<String> = ["seed", "memoryBytes"]

    /// Returns the path of the first number beyond ``magnitudeMax``, such as `.series.scenarios[0].points[3].seconds`.
    /// It uses reflection, so that a new field needs no check of its own.
    package static func firstExcess(in value: Any) -> String? {
        switch value {
        case is String: return nil
        case let number as Double: return abs(number) <= magnitudeMax ? nil : ""
        case let number as UInt64: return Double(number) <= magnitudeMax ? nil : ""
        case let number as Int64: return abs(Double(number)) <= magnitudeMax ? nil : ""
        case let number as Int: return abs(Double(number)) <= magnitudeMax ? nil : ""
        default: break
        }
        let mirror = Mirror(reflecting: value)
        for (index, child) in mirror.children.enumerated() where !unbounded.contains(child.label ?? "") {
            guard let path = firstExcess(in: child.value) else { continue }
            if mirror.displayStyle == .optional { return path }
            guard let label = child.label else { return "[\(index)]" + path }
            return "." + key(of: label) + path
        }
        return nil
    }

    /// A field's name as the files spell it.
    package static func key(of field: String) -> String {
        field.map { $0.isUppercase ? "_" + $0.lowercased() : String($0) }.joined()
    }
}
