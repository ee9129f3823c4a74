// Starts a child process without a shell. The child must never inherit this program's own handling of SIGPIPE.
import Foundation

/// How a child process starts.
struct Spawn {
    let arguments: [String]
    /// Added to this program's environment.
    var variables: [String: String] = [:]
    /// The descriptors that the child does not inherit.
    var closed: Set<Int32> = []
    var makesGroup: Bool = false
    var blocksSignals: Bool = false

    /// Returns 0, or the number of the error.
    func start(_ program: String, _ pid: inout pid_t) -> Int32 {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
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
