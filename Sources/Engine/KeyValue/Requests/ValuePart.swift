// Reads that need less than a whole value, with the meaning of Redis's STRLEN and GETRANGE.

/// The part of a value that a read asks for. A missing key has the empty value.
package enum ValuePart: Hashable, Sendable {
    /// Gives `.number`.
    case length
    /// Both ends are included. A negative position counts from the end, and stops at the first byte. Gives `.bytes`.
    case bytes(start: Int64, end: Int64)

    /// Cuts the part out of a value.
    package func result(for value: [UInt8]) -> StepResult { value.withUnsafeBytes { result(for: $0) } }

    package func result(for value: UnsafeRawBufferPointer) -> StepResult {
        guard case .bytes(let start, let end) = self else { return .number(Int64(value.count)) }
        guard start >= 0 || end >= 0 || start <= end else { return .bytes([]) }
        let first = max(0, start < 0 ? value.count + Int(start) : Int(start))
        let last = min(value.count - 1, max(0, end < 0 ? value.count + Int(end) : Int(end)))
        return .bytes(first <= last ? Array(value[first...last]) : [])
    }
}
