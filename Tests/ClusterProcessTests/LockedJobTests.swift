// `Server lock` ends its whole job, however the lock is lost, and leaves a job its terminal.
import Foundation
import StrataClient
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct LockedJobTests {
        enum Cause: Sendable {
            case lostKey, holderTerminated, holderKilled, holderSuspended, guardKilled, standbyKilled
        }

        private let cluster: TestCluster

        init() throws {
            cluster = try TestCluster(size: 1)
            try cluster.start()
            _ = try cluster.nodes[0].curlUntilServed("HOST/v1/kv/none")
        }

        /// Runs a script under the lock. The file `holder` gets the id of `Server lock`.
        /// - Parameter before: commands of the shell that then becomes `Server lock`.
        private func start(_ job: String, inTerminal: Bool, input: String = "", before: String = "") throws -> Program {
            let lock = """
                \(before)
                echo $$ >holder
                exec env --default-signal=HUP Server lock job --ttl 6 --endpoint :\(cluster.nodes[0].grpc) -- sh job.sh
                """
            for (name, text) in [("lock.sh", lock), ("job.sh", job)] {
                try (text + "\n").write(toFile: "\(cluster.folder.path)/\(name)", atomically: true, encoding: .utf8)
            }
            let line = inTerminal ? "printf '\(input)' | script -qec 'sh lock.sh' /dev/null" : "sh lock.sh"
            return try Program.startShell(line, folder: cluster.folder.path, name: "lock")
        }

        private func process(_ name: String) throws -> pid_t {
            var id: pid_t?
            try eventually("the file \(name) names a process") {
                let text = try? String(contentsOfFile: "\(cluster.folder.path)/\(name)", encoding: .utf8)
                id = text.flatMap { pid_t($0.dropLast()) }
                return id != nil
            }
            return try #require(id)
        }

        private func isRunning(_ id: pid_t) -> Bool {
            (try? String(contentsOfFile: "/proc/\(id)/stat", encoding: .utf8)).map { !$0.contains(") Z ") } ?? false
        }

        private static let ends: [(Cause, Bool)] = [
            (.lostKey, true), (.holderTerminated, true), (.holderKilled, true), (.holderKilled, false),
            (.holderSuspended, false), (.guardKilled, false), (.standbyKilled, false),
        ]

        @Test(arguments: ends) func noProcessOfTheJobIsLeft(cause: Cause, inTerminal: Bool) async throws {
            // The worker is an orphan in a session of its own, and ignores SIGTERM.
            let job = """
                echo $PPID >guard
                cut -d' ' -f4 /proc/$PPID/stat >standby
                (setsid sh -c 'trap "" TERM; echo $$ >worker; exec sleep 300' &)
                sleep 300
                """
            let program = try start(job, inTerminal: inTerminal)
            let (worker, holder) = (try process("worker"), try process("holder"))
            switch cause {
            case .lostKey:
                let client = try StrataClient(endpoints: ["127.0.0.1:\(cluster.nodes[0].grpc)"])
                #expect(try await client.deleteKeys(.prefix("job/")) == 1)
                await client.close()
            case .holderTerminated: kill(holder, SIGTERM)
            case .holderKilled: kill(holder, SIGKILL)
            case .holderSuspended: kill(holder, SIGSTOP)
            case .guardKilled: kill(try process("guard"), SIGKILL)
            case .standbyKilled: kill(try process("standby"), SIGKILL)
            }
            try eventually("the worker has ended") { kill(worker, 0) != 0 }
            if cause == .holderSuspended { kill(holder, SIGCONT) }
            #expect(try program.wait().status != 0)
        }

        @Test func aKilledGuardEndsNoProcessOfTheShellThatBecameTheHolder() throws {
            // The shell's child makes an orphan while the job runs.
            let before = "(until [ -s guard ]; do sleep 0.1; done; sh -c 'sleep 300 & echo $!' >id; mv id stranger) &"
            let job = "echo $$ >worker; echo $PPID >guard; exec sleep 300"
            let program = try start(job, inTerminal: false, before: before)
            let (stranger, worker, holder) = (try process("stranger"), try process("worker"), try process("holder"))
            kill(try process("guard"), SIGKILL)
            try eventually("the holder has ended") { !isRunning(holder) }
            #expect(isRunning(stranger) && !isRunning(worker))
            if isRunning(stranger) { kill(stranger, SIGKILL) }
            #expect(try program.wait().status == 128 + SIGKILL)
        }

        @Test func aJobReadsItsTerminal() throws {
            let result = try start("read word; echo got-$word", inTerminal: true, input: "typed\\n").wait()
            #expect(result.status == 0 && result.output.contains("got-typed"), "\(result.output)")
        }

        @Test(arguments: [(SIGTERM, 0), (SIGHUP, 0), (SIGTERM, 7)] as [(Int32, Int32)])
        func aJobThatHandlesASignalKeepsItsServicesIfItSucceeds(signal: Int32, status: Int32) throws {
            // The worker outlives both signals. One service has left the job's group, and one starts after the signal.
            let job = """
                trap 'sleep 300 & echo $! >late; exit \(status)' \(signal)
                setsid sh -c 'echo $$ >early; exec sleep 300' &
                sh -c 'trap "" TERM HUP; echo $$ >worker; exec sleep 300' &
                wait
                """
            let program = try start(job, inTerminal: false)
            let (early, worker, holder) = (try process("early"), try process("worker"), try process("holder"))
            kill(holder, signal)
            let late = try process("late")
            try eventually("the holder has ended") { !isRunning(holder) }
            let left = [early, late, worker].filter(isRunning)
            let expected = status != 0 ? [] : signal == SIGHUP ? [early, late, worker] : [early, late]
            #expect(left == expected)
            for id in left { kill(id, SIGKILL) }
            #expect(try program.wait().status == status)
        }

        @Test func aServiceThatAJobHasStartedStays() throws {
            // Foundation waits for every process that has inherited its socket, so this waits for the holder itself.
            let program = try start("sleep 300 & echo $! >service", inTerminal: false)
            let (service, holder) = (try process("service"), try process("holder"))
            try eventually("the holder has ended") { !isRunning(holder) }
            #expect(isRunning(service))
            kill(service, SIGKILL)
            #expect(try program.wait().status == 0)
        }
    }
}
