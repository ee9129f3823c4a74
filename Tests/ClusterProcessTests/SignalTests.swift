// Signals reach a program before it is ready, and as a container's process 1, for which the kernel drops those that
// have no handler.
import Foundation
import SuiteTraits
import TestSupport
import Testing

private let asProcessOne = "unshare --map-root-user --pid --fork --kill-child"

extension ProcessTests {
    @Suite(.exclusive) struct SignalTests {
        private static var hasNamespaces: Bool {
            (try? TemporaryFolder()).flatMap { folder in
                withExtendedLifetime(folder) { try? Program.shell(asProcessOne + " true", folder: folder.path) }
            }?.status == 0
        }

        /// Starts a line that reads the pipe `held`, and sends the signal once it has opened that.
        private func start(_ line: String, signal: String, isProcessOne: Bool, in folder: String) throws -> Program {
            let target = isProcessOne ? "$(cat /proc/$$/task/$$/children | tr ' ' '\\n' | grep -vx $BASHPID)" : "$$"
            // Another thread handles the signal. If the pipe had content at once, the line could fail on that first.
            let wait = "for _ in {1..200}; do grep -qs '^State:.[^Z]' /proc/$$/status || exit; sleep 0.05; done;"
            let pause = isProcessOne ? wait : ""
            return try Program.startShell(
                """
                mkfifo held
                (exec 3>held; kill -\(signal) \(target); \(pause) echo '{"strata": {}}' >&3) &
                exec env --default-signal \(isProcessOne ? asProcessOne : "") \(line)
                """, folder: folder, name: "signalled")
        }

        @Test func aNodeThatIsToldToReloadWhileItStartsServes() throws {
            let folder = try TemporaryFolder()
            let node = try TestNode(name: "node1", folder: folder.path)
            let line = "Server --config held " + node.arguments.joined(separator: " ")
            let program = try start(line, signal: "HUP", isProcessOne: false, in: folder.path)
            try eventually("it serves or has ended") { try !program.isRunning || node.set("a", "b") == 200 }
            #expect(program.isRunning, "\(program.errors)")
        }

        @Test(
            .enabled(if: hasNamespaces, "needs namespaces"),
            arguments: [
                ("Server --config held", 0), ("Server consume --topic t --token-file held", 128),
                ("Server watch a --token-file held", 128), ("LoadGen run ./held", 128),
            ] as [(String, Int32)], [("INT", SIGINT), ("TERM", SIGTERM)])
        func processOneStops(command: (line: String, status: Int32), signal: (name: String, number: Int32)) throws {
            let folder = try TemporaryFolder()
            let end = try start(command.line, signal: signal.name, isProcessOne: true, in: folder.path).wait()
            #expect(end.status == (command.status == 0 ? 0 : command.status + signal.number), "\(end)")
        }
    }
}
