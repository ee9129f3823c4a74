// `LoadGen peers --timeout` ends a benchmark that hangs.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive, OwnThread()) struct PeersTimeoutTests {
    @Test func aTimeoutOfZeroIsRefused() throws {
        let folder = try TemporaryFolder()
        let run = try Program.run(Program.loadGen, ["peers", "storage", "--timeout", "0"], folder: folder.path)
        #expect(run.status == 2 && run.errors.contains("--timeout must be between"), "\(run.errors)")
        withExtendedLifetime(folder) {}
    }

    @Test func aProcessIsStoppedAtTheTimeout() throws {
        let folder = try TemporaryFolder()
        try folder.writeScript("Server", "")
        try folder.writeScript("LoadGen", #"case "$*" in *--num=1000*) exec sleep 600 ;; esac"#)
        let slow = folder.path + "/LoadGen"
        let line = "peers storage --num 1000 --timeout 1 --db-bench \(slow) --loadgen \(slow)"
        let arguments = line.components(separatedBy: " ") + ["--rows", "storage fillseq"]
        let run = try Program.run(Program.loadGen, arguments, folder: folder.path)
        #expect(run.status == 1 && (run.output + run.errors).contains("still running after 1 s"), "\(run.errors)")
        withExtendedLifetime(folder) {}
    }
}
