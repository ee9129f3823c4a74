// Most transactions in the log have only steps on single keys. They are applied from the entry's bytes, without
// building a ``KeyTransaction``.

/// A valid request that consists of ``KeySteps``, where it lies in its entry.
struct EncodedSteps {
    let bytes: ArraySlice<UInt8>
    let traits: StepTraits
    /// See ``KeyTransaction/isWhole``.
    let isWhole: Bool

    /// Nil for any other request, and for bytes that are none.
    init?(_ bytes: ArraySlice<UInt8>) {
        let found: (StepTraits, Bool)?? = KeyspaceRequest.withSteps(encoded: bytes) { all, isWhole in
            let steps = KeySteps(all)
            let readsStore = KeyspaceRequest.readsStore(encoded: bytes)
            return steps.isValid && steps.traits.contains(.reads) == readsStore ? (steps.traits, isWhole) : nil
        }
        guard let summary = found ?? nil else { return nil }
        (self.bytes, traits, isWhole) = (bytes, summary.0, summary.1)
    }

    /// The steps are valid until `body` returns.
    func lend<Value>(_ body: (UnsafeBufferPointer<KeyStep>) -> Value) -> Value {
        guard let value = KeyspaceRequest.withSteps(encoded: bytes, { steps, _ in body(steps) }) else {
            preconditionFailure("the same bytes were decoded before")
        }
        return value
    }
}
