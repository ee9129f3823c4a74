// Starts a child process without a shell. The child must never inherit this program's own handling of SIGPIPE.
//
// Foundation's `Process` does not fit. It can't set the child's signal mask, it reaps the child on a thread of its own,
// and it notices an exit only when all descendants have closed a socket that they inherit.
package import Glibc

/// How a child process starts.
package struct Spawn {
    /// What a descriptor of the child refers to.
    package enum Redirection {
        case null
        /// The end of a file, which is created if it is missing.
        case appending(path: String)
        /// A descriptor of this program, or one that an earlier redirection has set.
        case descriptor(Int32)
    }

    private let arguments: [String]
    private let variables: [String: String]
    private let redirections: KeyValuePairs<Int32, Redirection>
    private let closed: Set<Int32>
    private let makesGroup: Bool
    private let blocksSignals: Bool
    private let resetsSignals: Bool

    /// - Parameters:
    ///   - variables: added to this program's environment.
    ///   - redirections: applied in their order.
    ///   - closed: the descriptors that the child does not inherit.
    ///   - resetsSignals: the child does not ignore the signals that this program ignores, as under `nohup`.
    package init(
        arguments: [String], variables: [String: String] = [:], redirections: KeyValuePairs<Int32, Redirection> = [:],
        closed: Set<Int32> = [], makesGroup: Bool = false, blocksSignals: Bool = false, resetsSignals: Bool = false
    ) {
        (self.arguments, self.variables, self.redirections, self.closed) = (arguments, variables, redirections, closed)
        (self.makesGroup, self.blocksSignals, self.resetsSignals) = (makesGroup, blocksSignals, resetsSignals)
    }

    /// Starts `program`, which is looked up in PATH unless it has a slash.
    /// - Returns: 0, or the number of the error.
    package func start(_ program: String, _ pid: inout pid_t) -> Int32 {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for (target, redirection) in redirections {
            switch redirection {
            case .null: posix_spawn_file_actions_addopen(&actions, target, "/dev/null", O_RDWR, 0)
            case .appending(let path):
                posix_spawn_file_actions_addopen(&actions, target, path, O_WRONLY | O_CREAT | O_APPEND, 0o644)
            case .descriptor(let source): posix_spawn_file_actions_adddup2(&actions, source, target)
            }
        }
        for own in closed { posix_spawn_file_actions_addclose(&actions, own) }

        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigemptyset(&signals)
        if blocksSignals { sigfillset(&signals) }
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigemptyset(&signals)
        sigaddset(&signals, SIGPIPE)
        if resetsSignals { sigfillset(&signals) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let grouping = makesGroup ? POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | grouping))

        // Unsafe: the C strings are freed after the call. The environment is copied as bytes, which need not be UTF-8.
        let line = arguments.map { strdup($0) } + [nil]
        var environment = variables.map { strdup("\($0.key)=\($0.value)") }
        var entry = environ
        while let text = entry.pointee {
            let name = String(String(cString: text).prefix { $0 != "=" })
            if variables[name] == nil { environment.append(strdup(text)) }
            entry += 1
        }
        environment.append(nil)
        defer { for text in line + environment { free(text) } }
        return posix_spawnp(&pid, program, &actions, &attributes, line, environment)
    }
}
