// ArgumentParser leaves the default out of the help of an option that has a `transform`.
package import ArgumentParser

extension Option {
    /// An option whose text is parsed by `typed`, and whose help names its default.
    package init(
        wrappedValue: Value, name: NameSpecification = .long, parsing: SingleValueParsingStrategy = .next,
        help: ArgumentHelp, typed: @escaping @Sendable (String) throws -> Value
    ) {
        var help = help
        help.abstract += " (default: \(wrappedValue))"
        self.init(wrappedValue: wrappedValue, name: name, parsing: parsing, help: help, transform: typed)
    }
}
