// Starts this package's executables or a shell for a test, and captures their output. A program that is still running
// is killed however the test ends.
import Foundation
import Synchronization

/// The result of a program that has ended.
public struct ProgramResult: Sendable {
    public var status: Int32
    public var output: String
    public var errors: String
}

/// A running program whose output goes to files.
public final class Program: @unchecked Sendable {
    // Unchecked: `process` is started once in init and only signalled and waited for afterwards.
    private let process = Process()
    private let outputPath: String
    private let errorsPath: String
    /// Foundation notices a program's end when a socket closes. A program that starts at the same moment can inherit
    /// that socket, and then the first one seems to run until the second ends.
    private static let starting = Mutex(())

    public init(
        _ executable: String, _ arguments: [String], folder: String, name: String,
        environment: [String: String] = [:]
    ) throws {
        outputPath = "\(folder)/\(name).out"
        errorsPath = "\(folder)/\(name).err"
        for path in [outputPath, errorsPath] where !FileManager.default.fileExists(atPath: path) {
            FileManager.default.createFile(atPath: path, contents: nil)
        }
        guard let output = FileHandle(forWritingAtPath: outputPath),
            let errors = FileHandle(forWritingAtPath: errorsPath)
        else { throw TestFailure("can't write to \(folder)") }
        output.seekToEndOfFile()
        errors.seekToEndOfFile()
        process.executableURL = URL(fileURLWithPath: executable)
        process.arguments = arguments
        process.currentDirectoryURL = URL(fileURLWithPath: folder)
        // Drop test-only variables such as STRATA_KILL_SEED. A server would refuse them as unknown settings.
        process.environment = ProcessInfo.processInfo.environment
            .filter { !$0.key.hasPrefix("STRATA_") || $0.key == "STRATA_IO" }.merging(environment) { $1 }
        process.standardInput = FileHandle.nullDevice
        process.standardOutput = output
        process.standardError = errors
        // Foundation keeps finished processes and their file handles. With about 1,360 open descriptors, it reads past
        // the end of its descriptor list when it starts the next process, and crashes.
        defer {
            try? output.close()
            try? errors.close()
        }
        try Self.starting.withLock { _ in try process.run() }
    }

    deinit {
        if process.isRunning { kill(process.processIdentifier, SIGKILL) }
    }

    public var isRunning: Bool { process.isRunning }
    public var identifier: Int32 { process.processIdentifier }
    public var output: String { (try? String(contentsOfFile: outputPath, encoding: .utf8)) ?? "" }
    public var errors: String { (try? String(contentsOfFile: errorsPath, encoding: .utf8)) ?? "" }

    public func signal(_ number: Int32) {
        if process.isRunning { kill(process.processIdentifier, number) }
    }

    /// Waits for the end; kills the program and throws when it takes too long.
    @discardableResult
    public func wait(seconds: Double = waitSecondsMax) throws -> ProgramResult {
        let deadline = ContinuousClock.now + .seconds(seconds)
        while process.isRunning {
            guard .now < deadline else {
                kill(process.processIdentifier, SIGKILL)
                throw TestFailure(
                    "\(process.arguments ?? []) did not end within \(seconds) s; it said: \(errors.suffix(2000))")
            }
            usleep(5_000)
        }
        return ProgramResult(status: process.terminationStatus, output: output, errors: errors)
    }

    /// Runs a program to its end.
    public static func run(
        _ executable: String, _ arguments: [String], folder: String, seconds: Double = waitSecondsMax,
        environment: [String: String] = [:]
    ) throws -> ProgramResult {
        let name = "run-\(UUID().uuidString)"
        return try Program(executable, arguments, folder: folder, name: name, environment: environment)
            .wait(seconds: seconds)
    }

    /// Runs a line of shell to its end.
    public static func shell(_ line: String, folder: String, seconds: Double = waitSecondsMax) throws -> ProgramResult {
        try run("/bin/bash", ["-c", line], folder: folder, seconds: seconds, environment: ["PATH": shellPath])
    }

    /// Starts a line of shell.
    public static func startShell(_ line: String, folder: String, name: String) throws -> Program {
        try Program("/bin/bash", ["-c", line], folder: folder, name: name, environment: ["PATH": shellPath])
    }

    /// Products of this package first, so that `Server` and `LoadGen` are found as a user types them.
    private static var shellPath: String {
        productsFolder + ":" + (ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin")
    }

    /// Where this package's executables are: in the folder that PROGRAMS names, or else beside the test program.
    public static var productsFolder: String {
        if let chosen = ProcessInfo.processInfo.environment["PROGRAMS"], !chosen.isEmpty {
            return URL(fileURLWithPath: chosen).path
        }
        return URL(fileURLWithPath: CommandLine.arguments[0]).resolvingSymlinksInPath().deletingLastPathComponent().path
    }

    public static var server: String { productsFolder + "/Server" }
    public static var loadGen: String { productsFolder + "/LoadGen" }
}

extension Program {
    /// Runs a program to its end and returns its output. Throws unless it succeeds.
    @discardableResult
    package static func output(of executable: String, _ arguments: [String], in folder: TemporaryFolder) throws
        -> String
    {
        let result = try run(executable, arguments, folder: folder.path, seconds: 300)
        guard result.status == 0 else {
            throw TestFailure("\(executable) \(arguments) ended with \(result.status): \(result.errors.suffix(2000))")
        }
        return result.output
    }
}
