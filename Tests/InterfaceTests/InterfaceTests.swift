// Compares each list in Tests/Interfaces with what the built programs and modules offer today.
import Foundation
import SuiteTraits
import TestSupport
import Testing

/// Runs beside the other lists, because a node takes ten seconds to measure the lag of consumer groups.
@Suite(.exclusive, OwnThread()) struct ServerMetricsTests {
    @Test func metricsOfServer() throws {
        try InterfaceList.expect("metrics/Server", offered: ServerMetrics.lines())
    }
}

@Suite(.exclusive, OwnThread()) struct InterfaceTests {
    @Test func commands() throws {
        try InterfaceList.expect("commands/Server", offered: CommandLines.lines(of: "Server"))
    }

    /// Each setting's key, variable and flag, and its default unless that is a phrase.
    @Test func settings() throws {
        let page = try Program.output(of: Program.server, ["config", "reference"], in: TemporaryFolder())
        var lines: Set<String> = []
        for row in page.matches(of: /\n\| `(\S+)` \| `(\S+)` \| `(\S+)` \| ([^|]*) \|/) {
            lines.insert("\(row.1) \(row.2) \(row.3)")
            if !row.4.contains(" ") { lines.insert("\(row.1) default \(row.4)") }
        }
        try InterfaceList.expect("settings", offered: lines)
    }

    @Test func routesAndRESPCommands() throws {
        let cluster = try TestCluster(size: 1)
        try cluster.start()
        try InterfaceList.expect("routes", offered: FrontEnds.routes(of: cluster))
        try InterfaceList.expect("resp", offered: FrontEnds.respCommands(of: cluster))
    }

    @Test func protos() throws {
        try InterfaceList.expect("protos", offered: Protos.lines())
    }

    @Test func scripts() throws {
        let folder = InterfaceList.root + "/Scripts/"
        let names = try FileManager.default.contentsOfDirectory(atPath: folder).filter { name in
            var isFolder: ObjCBool = false
            return FileManager.default.fileExists(atPath: folder + name, isDirectory: &isFolder) && !isFolder.boolValue
                && FileManager.default.isExecutableFile(atPath: folder + name)
        }
        try InterfaceList.expect("scripts", offered: Set(names.map { "Scripts/" + $0 }))
    }

    @Test func libraries() throws {
        let libraries = try Libraries()
        try InterfaceList.expect("products", offered: libraries.productLines)
        for module in libraries.modules {
            try InterfaceList.expect("symbols/\(module)", offered: libraries.symbolGraph(of: module).lines)
        }
    }
}
