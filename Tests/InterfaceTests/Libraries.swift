// The package's products, and the symbol graphs of their modules. The graphs are extracted from the modules that this
// build has made, so nothing is compiled again. They are kept in the build folder until their module changes.
import Foundation
import TestSupport

struct Libraries {
    private struct Manifest: Decodable {
        struct Product: Decodable {
            var name: String
            var targets: [String]
            var type: [String: [String]?]
        }

        var products: [Product]
    }

    /// The part of SwiftPM's description.json that says how each module was compiled.
    private struct BuildDescription: Decodable {
        struct Command: Decodable {
            var moduleName: String
            var executable: String
            var importPath: String
            var moduleOutputPath: String
            var otherArguments: [String]
        }

        var swiftCommands: [String: Command]
    }

    private let folder: TemporaryFolder
    private let products: [Manifest.Product]
    private let commands: [BuildDescription.Command]

    init() throws {
        folder = try TemporaryFolder()
        // A scratch folder of its own, because `swift test` holds the lock of the usual one.
        let manifest = try Program.output(
            of: "/usr/bin/env",
            ["swift", "package", "--package-path", InterfaceList.root, "--scratch-path", folder.path, "dump-package"],
            in: folder)
        products = try JSONDecoder().decode(Manifest.self, from: Data(manifest.utf8)).products
        let description = try Data(contentsOf: URL(filePath: Program.productsFolder + "/description.json"))
        commands = Array(try JSONDecoder().decode(BuildDescription.self, from: description).swiftCommands.values)
    }

    /// Lines such as `StrataEngine Storage`: a product and one of its targets.
    var productLines: Set<String> {
        Set(products.flatMap { product in product.targets.map { "\(product.name) \($0)" } })
    }

    /// The modules of all library products.
    var modules: [String] {
        Set(products.filter { $0.type.keys.contains("library") }.flatMap(\.targets)).sorted()
    }

    func symbolGraph(of module: String) throws -> SymbolGraph {
        let files = FileManager.default
        guard let command = commands.first(where: { $0.moduleName == module }),
            let built = try? files.attributesOfItem(atPath: command.moduleOutputPath)[.modificationDate] as? Date
        else { throw TestFailure("\(module) is not built; in Package.swift, make InterfaceTests depend on it") }
        let cache = "\(Program.productsFolder)/SymbolGraphs/\(module)"
        let graphs = "\(cache)/\(built.timeIntervalSince1970)"
        if !files.fileExists(atPath: graphs) {
            try? files.removeItem(atPath: cache)
            try files.createDirectory(atPath: cache + "/new", withIntermediateDirectories: true)
            try extract(command, to: cache + "/new")
            try files.moveItem(atPath: cache + "/new", toPath: graphs)
        }
        // There is one more file for each foreign module whose types this one extends.
        var whole = SymbolGraph()
        for name in try files.contentsOfDirectory(atPath: graphs) {
            whole.merge(
                try JSONDecoder().decode(SymbolGraph.self, from: Data(contentsOf: URL(filePath: "\(graphs)/\(name)"))))
        }
        return whole
    }

    private func extract(_ command: BuildDescription.Command, to output: String) throws {
        let passed: Set = ["-target", "-sdk", "-I", "-Xcc", "-module-cache-path", "-swift-version"]
        var arguments = [
            "-module-name", command.moduleName, "-I", command.importPath, "-output-dir", output,
            "-minimum-access-level", "public", "-skip-synthesized-members", "-skip-inherited-docs",
        ]
        var rest = command.otherArguments[...]
        while let option = rest.popFirst() {
            if passed.contains(option), let value = rest.popFirst() { arguments += [option, value] }
        }
        let tools = URL(filePath: command.executable).resolvingSymlinksInPath().deletingLastPathComponent().path
        try Program.output(of: tools + "/swift-symbolgraph-extract", arguments, in: folder)
    }
}
