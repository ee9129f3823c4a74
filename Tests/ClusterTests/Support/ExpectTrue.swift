// Swift Testing's `#expect` macro can't call a mutating method.
import Testing

/// As `#expect`, for calls of mutating methods.
func expectTrue(_ condition: Bool, _ comment: Comment? = nil, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(condition, comment, sourceLocation: sourceLocation)
}
