// The rows of MULTI, EXEC, DISCARD, WATCH and UNWATCH. `RESPTransaction` carries them out.

extension RESPCommand {
    static let transactionRows: [RESPCommand] = [
        RESPCommand("multi", 1, "fast no_multi", .noKey, "Begins to queue commands.") { _ in .transaction(.multi) },
        RESPCommand("exec", 1, "", .noKey, "Runs the queued commands atomically.") { _ in .transaction(.exec) },
        RESPCommand("discard", 1, "fast", .noKey, "Drops the queued commands.") { _ in .transaction(.discard) },
        RESPCommand("watch", -2, "fast no_multi", .all, "Lets the next EXEC run only if these keys stay unchanged.") {
            .transaction(.watch($0.arguments(from: 1)))
        },
        RESPCommand("unwatch", 1, "fast", .noKey, "Forgets the watched keys.") { _ in .transaction(.unwatch) },
    ]
}
