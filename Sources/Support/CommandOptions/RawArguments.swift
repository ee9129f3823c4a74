// The command line as the kernel passed it. Swift replaces bytes that are not UTF-8, so different names would become
// the same one. A program must never act on such a replacement.

/// Checks the bytes of the process's arguments.
package enum RawArguments {
    /// Why the arguments can't be used; nil if all are UTF-8. It repeats no argument, which may be a misplaced secret.
    package static var problem: String? {
        // Unsafe: only the C array has the original bytes. It lives as long as the process.
        let position = (0..<Int(CommandLine.argc)).dropFirst().first { position in
            CommandLine.unsafeArgv[position].map { String(validatingCString: $0) == nil } ?? false
        }
        return position.map {
            "argument \($0) is not UTF-8; convert it to UTF-8; give binary data on standard input, "
                + "or write it as %XX in a permission"
        }
    }
}
