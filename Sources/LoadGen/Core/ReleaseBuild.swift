// `swift run` builds for debugging, and numbers of a debug build mean nothing. So a debug LoadGen builds the release
// products of its own checkout and becomes the release LoadGen, with the same arguments and the same process id.
import Foundation
import Glibc
import LabKit
import ProcessLimits

package enum ReleaseBuild {
    enum Decision: Hashable {
        /// The user insists on the debug build.
        case goOn
        /// A debug build outside of a checkout: it can't rebuild itself.
        case warn
        case rebuild(checkout: String, scratch: String)
    }

    /// Decides whether a debug build rebuilds itself. Has no side effects.
    static func decide(isDebugAllowed: Bool, executable: String, checkout: String?) -> Decision {
        if isDebugAllowed { return .goOn }
        guard let checkout else { return .warn }
        // <scratch>/<triple>/debug/LoadGen
        let scratch = URL(fileURLWithPath: executable).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        return .rebuild(checkout: checkout, scratch: scratch.path)
    }

    /// Builds the release products and replaces this process by the release LoadGen. Returns instead if this is a
    /// release build, if a debug build is allowed, or if there is no checkout.
    package static func enter(arguments: [String], isDebugAllowed: Bool) throws(LoadGenError) {
        guard RunEnvironment.isDebugBuild else { return }
        let executable = try LoadGenError.wrapping(PackageCheckout.runningExecutable())
        let checkout = PackageCheckout.containing(executable: executable)
        switch decide(isDebugAllowed: isDebugAllowed, executable: executable, checkout: checkout) {
        case .goOn:
            StandardError.write("debug build: the numbers mean nothing and the run is marked invalid\n")
        case .warn:
            StandardError.write(
                "this is a debug build and no Package.swift is above \(executable), so it can't rebuild itself: the "
                    + "numbers mean nothing and the run is marked invalid\n")
        case .rebuild(let checkout, let scratch):
            StandardError.write(
                "debug build: building Server and LoadGen for release first. --debug-ok skips this; "
                    + "`swift run -c release LoadGen` skips the debug build\n")
            let path = try build(checkout: checkout, scratch: scratch)
            let argv: [UnsafeMutablePointer<CChar>?] = ([path] + arguments).map { strdup($0) } + [nil]
            execv(path, argv)
            throw LoadGenError.failed("can't start \(path): \(String(cString: strerror(errno)))")
        }
    }

    /// Builds Server and LoadGen of a checkout for release.
    /// - Returns: the release LoadGen.
    private static func build(checkout: String, scratch: String) throws(LoadGenError) -> String {
        // A package that only depends on Strata has no such script.
        let script = checkout + "/Scripts/build"
        let tool =
            access(script, X_OK) == 0 ? ["env", "CONFIGURATION=release", script] : ["swift", "build", "-c", "release"]
        let base = tool + ["--package-path", checkout, "--scratch-path", scratch]
        return try folder(builtBy: base + ["--target", "Programs"], namedBy: base + ["--show-bin-path"]) + "/LoadGen"
    }

    /// Runs a build, which shows its progress, and then a command that prints the folder of the programs.
    package static func folder(builtBy build: [String], namedBy query: [String]) throws(LoadGenError) -> String {
        guard try run(build) == 0 else {
            throw .failed("the release build failed; try it by hand: " + build.joined(separator: " "))
        }
        guard let output = CommandCapture.run(query, deadlineSeconds: 60), output.status == 0,
            let folder = output.text.split(separator: "\n").last
        else { throw .failed("the build does not say where its programs are: " + query.joined(separator: " ")) }
        return String(folder)
    }

    /// Runs a command with its output on standard error; standard output belongs to the results.
    private static func run(_ line: [String]) throws(LoadGenError) -> Int32 {
        var pid: pid_t = 0
        let code = Spawn(arguments: line, redirections: [1: .descriptor(2)]).start(line[0], &pid)
        guard code == 0 else {
            throw LoadGenError.failed("can't start \(line[0]): \(String(cString: strerror(code))); is it in PATH?")
        }
        var status: Int32 = 0
        while waitpid(pid, &status, 0) < 0 {
            if errno != EINTR { return 1 }
        }
        return status & 0x7F == 0 ? (status >> 8) & 0xFF : 1
    }
}
