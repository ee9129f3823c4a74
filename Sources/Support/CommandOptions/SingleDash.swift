// Long options with one dash (`-id=node1`, `-topic events`), because the users of the older systems type them so. Runs
// before the argument parser sees anything; it must never change a value. The parser could accept a second name itself,
// but only if every option declared one, and its help would list each option twice.
package import ArgumentParser

/// Rewrites `-name` to `--name` for the long options that a program declares.
package enum SingleDash {
    /// - Parameters:
    ///   - arguments: the command line without the program's name.
    ///   - root: the program's command.
    /// - Returns: the same arguments, one dash added where a declared long name had only one. The argument after an
    ///   option that takes a value stays as it is, and so does everything after a bare `--`.
    package static func normalise(_ arguments: [String], for root: any ParsableCommand.Type) -> [String] {
        guard arguments.contains(where: { $0.hasPrefix("-") && !$0.hasPrefix("--") }) else { return arguments }
        var command = DeclaredCommand(root)
        var options = command.optionNames
        var flags = command.flagNames
        var result: [String] = []
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            if argument == "--" { return result + [argument] + rest }
            guard argument.hasPrefix("-"), argument.count > 2 else {
                if let subcommand = command.subcommand(named: argument) {
                    // A name may take a value in one command and none in another.
                    command = subcommand
                    options = options.subtracting(command.flagNames).union(command.optionNames)
                    flags.formUnion(command.flagNames)
                }
                result.append(argument)
                continue
            }
            let hasTwo = argument.hasPrefix("--")
            let body = argument.dropFirst(hasTwo ? 2 : 1)
            let name = String(body.prefix { $0 != "=" })
            let isKnown = options.contains(name) || flags.contains(name)
            result.append(!hasTwo && isKnown ? "-" + argument : argument)
            if options.contains(name), name.count == body.count, let value = rest.popFirst() { result.append(value) }
        }
        return result
    }
}
