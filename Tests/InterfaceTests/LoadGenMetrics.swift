// The metrics in LoadGen's result files and of a run under way. The values come from full-run.json, a made-up run
// with every optional part, or from tiny runs; only names count.
import Foundation
import LabKit
import TestSupport

enum LoadGenMetrics {
    static func lines() throws -> Set<String> {
        let folder = try TemporaryFolder()
        let run = "\(folder.path)/Results/runs/full"
        try FileManager.default.createDirectory(atPath: run, withIntermediateDirectories: true)
        try FileManager.default.copyItem(
            atPath: InterfaceList.root + "/Tests/InterfaceTests/full-run.json", toPath: run + "/run.json")
        // Judging a stored comparison again rewrites the files that stand beside it.
        try FileManager.default.copyItem(
            atPath: InterfaceList.root + "/Tests/Fixtures/Results/curve.json", toPath: folder.path + "/curve.json")
        try "".write(toFile: folder.path + "/metrics.prom", atomically: false, encoding: .utf8)
        let sides = Array(repeating: "full", count: 10).joined(separator: ",")
        for line in [
            "report", "report curve.json --judge-again", "compare runs \(sides) \(sides)",
            "storage mixed --num=1000 --duration=0.3 --memory-budget=268435456 --db=store --debug-ok",
            "costs memory --loadgen \(try StandInBuild.make(in: folder))",
        ] {
            try Program.output(of: Program.loadGen, line.components(separatedBy: " "), in: folder)
        }
        var exposition = Exposition()
        for path in try FileManager.default.subpathsOfDirectory(atPath: folder.path) {
            guard path.hasSuffix(".prom") || path.hasSuffix(".om") else { continue }
            exposition.read(try String(contentsOfFile: "\(folder.path)/\(path)", encoding: .utf8))
        }
        exposition.read(try live(JSONReport.decode(String(contentsOfFile: run + "/run.json", encoding: .utf8))))
        withExtendedLifetime(folder) {}
        return exposition.lines
    }

    private static func live(_ report: RunReport) -> String {
        var metrics = LiveMetrics()
        metrics.identity = report.identity
        metrics.begin("kv_write", loop: .open)
        metrics.set("node1", processors: 1, residentBytes: 1)
        return metrics.text
    }
}

/// Stands in for the build that `LoadGen costs memory` measures, whose real figures take minutes.
enum StandInBuild {
    /// - Returns: the path of a `LoadGen` that appends its arguments to `LoadGen.calls` and reports little memory.
    static func make(in folder: TemporaryFolder) throws -> String {
        let body = #"""
            echo "$*" >>"$0.calls"; for last; do :; done; run=${last#--results=}/runs/a
            case $last in --results=*) mkdir -p "$run" ;; *) exit ;; esac
            cp '\#(InterfaceList.root)/Tests/InterfaceTests/full-run.json' "$run/run.json"
            printf 'loadgen_storage_%s_resident_bytes{} 2000000\n' peak steady >"$run/run.prom"
            """#
        for name in ["LoadGen", "Server"] { try folder.writeScript(name, body) }
        return folder.path + "/LoadGen"
    }
}
