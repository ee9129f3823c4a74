// All processes below this one. A process group would not do: a job in a terminal shares its group with others, and any
// child can leave it. No other process may ever get a signal from here.
import CLinux
import Foundation
import ServerConfig
import UserInput

/// The descendants of this process. It adopts their orphans, so none of them can leave. Only a process that was started
/// for this purpose may have one: after a shell's `exec`, the orphans of that shell's children would be adopted too.
struct ProcessFamily: Sendable {
    /// The pause between two looks at the processes.
    static let pauseMilliseconds: Int32 = 20
    /// How long SIGKILL is repeated. A process that outlasts it belongs to another user, or is stuck in the kernel.
    static let killingTime: Duration = .seconds(5)

    private struct Member {
        let id: pid_t
        let parent: pid_t
        let group: pid_t
    }

    init() throws(CommandError) {
        try Self.prepareForChildren()
        guard strata_adopt_orphans() == 0 else {
            throw .failed("the command's processes can't be followed: \(String(cString: strerror(errno)).lowercased())")
        }
    }

    /// Makes sure that this process can find its children, and learns how they end.
    static func prepareForChildren() throws(CommandError) {
        guard (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self")) == "\(getpid())" else {
            throw .failed("the command's processes can't be followed; mount /proc for this process's namespace")
        }
        // If this signal is ignored, the system discards the exit statuses.
        signal(SIGCHLD, SIG_DFL)
    }

    /// Sends a signal to all members, or to those in one process group.
    func send(_ signal: Int32, within group: pid_t? = nil) {
        for member in members() where member.group == group ?? member.group { kill(member.id, signal) }
    }

    /// The members in one process group.
    func ids(within group: pid_t) -> Set<pid_t> { Set(members().filter { $0.group == group }.map(\.id)) }

    /// Sends SIGTERM to the members, and SIGKILL after `grace`. Blocks until they have ended, and reaps them.
    /// - Parameter chosen: only these members and their descendants; nil for all.
    func end(only chosen: Set<pid_t>? = nil, killingAfter grace: Duration) {
        var chosen = chosen
        let killing = ContinuousClock.now + grace
        for id in remaining(of: &chosen) { kill(id, SIGTERM) }
        // Only the kernel knows that all are gone, because a look through /proc may miss a process that just started.
        while hasChildren() {
            let ids = remaining(of: &chosen)
            if chosen != nil, ids.isEmpty { return }
            if .now >= killing { for id in ids { kill(id, SIGKILL) } }
            guard .now < killing + Self.killingTime else {
                let list = ids.map { "\($0)" }.joined(separator: ", ")
                return StandardError.write(line: "\(ProgramName.server): these processes can't be ended: \(list)")
            }
            poll(nil, 0, Self.pauseMilliseconds)
        }
    }

    /// The chosen members that still exist. Their children are chosen too, and stay so when they become orphans.
    private func remaining(of chosen: inout Set<pid_t>?) -> [pid_t] {
        var found: [pid_t] = []
        for member in members() where chosen?.isDisjoint(with: [member.id, member.parent]) != true {
            chosen?.insert(member.id)
            found.append(member.id)
        }
        return found
    }

    /// Reaps the children that have ended.
    private func hasChildren() -> Bool {
        var reaped: pid_t
        repeat { reaped = waitpid(-1, nil, WNOHANG) } while reaped > 0
        return reaped == 0
    }

    /// Parents come before their children.
    private func members() -> [Member] {
        var children = Dictionary(grouping: Self.all(), by: \.parent)
        var found = children.removeValue(forKey: getpid()) ?? []
        var next = 0
        while next < found.count {
            found += children.removeValue(forKey: found[next].id) ?? []
            next += 1
        }
        return found
    }

    /// Leaves out a process that ends while it is read.
    private static func all() -> [Member] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []
        return names.compactMap { pid_t($0) }.compactMap { id -> Member? in
            let file = open("/proc/\(id)/stat", O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { return nil }
            defer { close(file) }
            var bytes = [UInt8](repeating: 0, count: 256)
            let count = read(file, &bytes, 256)
            // The line is `id (name) state parent group …`, and the name may hold any byte.
            guard count > 0, let end = bytes.lastIndex(of: UInt8(ascii: ")")) else { return nil }
            let fields = String(decoding: bytes[end..<count], as: UTF8.self).split(separator: " ")
            guard fields.count > 4, let parent = pid_t(fields[2]), let group = pid_t(fields[3]) else { return nil }
            return Member(id: id, parent: parent, group: group)
        }
    }
}
