// Hides the credentials that a user may type into an option. A command line passes through here before it is stored or
// shown, and so does an error that may quote one. Hiding too much is better than hiding too little.

package enum Secrets {
    /// Stands in place of a credential.
    package static let mark: String = "<hidden>"

    /// Returns the words of a command line without credentials.
    package static func hidden(in line: [String]) -> [String] {
        zip([""] + line, line).map { (before: String, word: String) -> String in
            guard before.hasPrefix("-"), !before.contains("=") else { return hidden(inOptions: word) }
            // The option's name may be the only sign that its value is secret.
            let (name, joined) = (before + "=", hidden(inOptions: before + "=" + word))
            return joined.hasPrefix(name) ? String(joined.dropFirst(name.count)) : hidden(inOptions: word)
        }
    }

    /// As ``hidden(inMessage:)``, for a text in which a space may separate an option from its value.
    package static func hidden(inOptions text: String) -> String {
        let option = /(?i)(-(?:password|passwd|pass|secret|token) +)(?:"[^"]*"|'[^']*'|[^\s'"]+)/
        return hidden(inMessage: text).replacing(option) { $0.1 + mark }
    }

    /// Hides the user, password and query of an address, the value of a secret setting, and the arguments of a Redis
    /// command that may have a password.
    package static func hidden(inMessage text: String) -> String {
        // A message may have cut an address off before its `@`.
        text.replacing(/:\/\/\S*@|:\/\/[^\s\/]*:[^\s\/]*(?=…)/) { "://" + mark + ($0.0.hasSuffix("@") ? "@" : "") }
            .replacing(/([^\s='"\/:]+:)[^\s\/]+(@[\w.:\[\]-]*:\d)/) { $0.1 + mark + $0.2 }
            .replacing(/(:\/\/[^\s?]*\?)[^\s'"]+/) { $0.1 + mark }
            .replacing(/(?i)((?:password|passwd|secret|token)=)(?:"[^"]*"|'[^']*'|[^\s'"]+)/) { $0.1 + mark }
            .replacing(/(?i)(command:?[= ]+['"]?(?:AUTH|HELLO|MIGRATE|ACL|CONFIG) ).+/) { $0.1 + mark }
    }
}
