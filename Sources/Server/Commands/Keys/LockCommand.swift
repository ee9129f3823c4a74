// `Server lock`: runs a command while it holds a lock, and ends the command if the lock may be lost.
package import ArgumentParser
import Glibc
import ServerConfig
import StrataClient
import UnixSignals
import UserInput

/// Runs a command under a lock.
package struct LockCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "lock", abstract: "Waits for a lock, runs a command, and releases the lock.",
        usage: "\(ProgramName.server) lock <name> [<options>] -- <command> ...",
        discussion: """
            The command runs without a shell. LOCK_TOKEN in its environment is greater for each later holder, and \
            LOCK_KEY is the holder's key. Signals are passed on. If the lock may be lost, the command and all its \
            descendants get SIGTERM, and SIGKILL a tenth of --ttl later.

            The exit status is that of the command, or 75 if --wait has run out, or 1 if the lock was lost.

              \(ProgramName.server) lock locks/backup -- ./backup.sh --full
              \(ProgramName.server) lock locks/report --wait 0 -- make report
            """)

    /// EX_TEMPFAIL of sysexits.h.
    private static let busyStatus: Int32 = 75

    @Argument(help: "The name of the lock.")
    var name: String
    @Argument(parsing: .postTerminator, help: "After --, the command and its arguments.")
    var command: [String] = []
    @Option(parsing: .unconditional, help: "How long the lock stays held after its holder crashes or is cut off.")
    var ttl: String = "15s"
    @Option(parsing: .unconditional, help: "Give up after this time, such as 30s; 0 takes only a free lock.")
    var wait: String?
    @OptionGroup var broker: BrokerOptions

    package init() {}

    package func validate() throws {
        guard !name.isEmpty else { throw ValidationError("The name of the lock is empty.") }
        guard !command.isEmpty else { throw ValidationError("Give the command after --, as in: lock NAME -- date") }
    }

    package func run() async throws {
        let timeToLive = try Self.duration(ttl, of: "--ttl")
        guard timeToLive >= .seconds(1) else { throw CommandError.usage("--ttl must be at least 1s") }
        let timeout = try wait.map { try Self.duration($0, of: "--wait") }
        let child = GuardedProcess(command)
        let signals = await UnixSignalsSequence(trapping: GuardedProcess.signalsToPassOn)
        let work = Task {
            try await broker.withClient { try await hold(with: $0, timeToLive, timeout, child) }
        }
        let relay: Task<Int32?, Never> = Task {
            for await signal in signals where !child.passOn(signal.rawValue) {
                work.cancel()
                return signal.rawValue
            }
            return nil
        }
        let outcome = await work.result
        relay.cancel()
        // As a shell reports a command that a signal has ended.
        if let signal: Int32 = await relay.value { Glibc.exit(128 + signal) }
        Glibc.exit(try outcome.get())
    }

    /// Returns the exit status.
    private func hold(
        with client: StrataClient, _ timeToLive: Duration, _ timeout: Duration?, _ child: GuardedProcess
    ) async throws -> Int32 {
        do {
            return try await client.withLock(name, timeToLive: timeToLive, waitingAtMost: timeout) { lock in
                let variables = [
                    "LOCK_TOKEN": "\(lock.fencingToken)", "LOCK_KEY": String(decoding: lock.key, as: UTF8.self),
                ]
                return try await child.run(adding: variables, killingAfter: lock.lease.stoppingTime)
            }
        } catch let error as ClientError where error.reason == .notAcquired {
            StandardError.write(line: "\(ProgramName.server): \(error)")
            return Self.busyStatus
        } catch let error as ClientError where error.reason == .leaseEnded {
            let effect = child.wasStarted ? "may not have finished under the lock" : "did not run"
            throw CommandError.failed("\(error); the command \(effect)")
        }
    }

    private static func duration(_ text: String, of option: String) throws(CommandError) -> Duration {
        do throws(InputError) {
            return try TypedValue.duration(text, bare: .seconds(1))
        } catch {
            throw .usage("\(option): \(error)")
        }
    }
}
