// LoadGen breaks long lines of its closing text, and a test must find a phrase wherever the break falls.

extension String {
    /// The text with each indented line joined to the previous one.
    var unwrapped: String { replacing(/\n +/, with: " ") }
}
