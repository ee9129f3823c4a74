// `LoadGen suite`: main and quick are one run. The others are several command lines of LoadGen, so each part can be
// repeated by itself; each has a run and a report of its own.
import ArgumentParser
import CommandOptions
import LabCluster
import LabKit
import LabScenarios
import LoadCore
import StorageLab

struct SuiteCommand: ParsableCommand, LabCommand, DirectCommand {
    static let configuration = CommandConfiguration(
        commandName: "suite", abstract: "Runs a set of scenarios: an overview in a minute, or one area in depth.",
        discussion: Name.allCases.map { "\($0.rawValue): \($0.summary)" }.joined(separator: "\n"))

    enum Name: String, TypedArgument {
        case main, quick, full, storage, failover, endurance

        var summary: String {
            switch self {
            case .main: "skip list, topics, keys, three killed leaders, verification: about a minute"
            case .quick: "the same with shorter measurements: about half a minute"
            case .full: "main, each workload of run, three value sizes, two sweeps, leader faults: about half an hour"
            case .storage: "the storage engine alone, with the benchmarks of RocksDB's db_bench: a few minutes"
            case .failover: "every fault of the leader except transfer, ten trials each: about five minutes"
            case .endurance: "the workload kv_a for half an hour, then soak for half an hour"
            }
        }
    }

    @Argument(help: "Which suite.")
    var suite = Name.main

    @OptionGroup var options: LabOptions

    var kind: SuitePlan.Kind { suite == .quick || options.quick ? .quick : .main }

    func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        switch suite {
        case .main, .quick: return try LabRun.run(self, arguments: arguments)
        case .full, .failover, .endurance: return try LabRun.run(try stages(arguments), arguments: arguments)
        case .storage:
            var commands: [(command: StorageCommand, line: [String])] = []
            for line in Self.storageLines(isQuick: options.quick) {
                let words = line + Self.shared(arguments).filter { $0 != "--quick" }
                guard let command = try Self.parse(words) as? StorageCommand else { continue }
                _ = try command.plan()
                commands.append((command, words))
            }
            for (command, line) in commands {
                let status = try StorageRun.run(command, arguments: line)
                guard status == .success else { return status }
            }
            return .success
        }
    }

    /// Returns the runs of a suite, each with the shared options. `full` skips failover on an external cluster.
    func stages(_ arguments: [String]) throws(LoadGenError) -> [LabRun.Stage] {
        var stages: [LabRun.Stage] = []
        for line in lines {
            let words = line + Self.shared(arguments)
            guard let command = try Self.parse(words) as? any LabCommand else { continue }
            if suite == .full, options.endpoints != nil, command.kind == .failover { continue }
            stages.append((command, words))
        }
        return stages
    }

    private static func parse(_ line: [String]) throws(LoadGenError) -> any ParsableCommand {
        try LoadGenError.wrapping(LoadGenCommand.parseSubcommand(line)) {
            .usage("\(line.prefix(2).joined(separator: " ")): \(LoadGenCommand.message(for: $0))")
        }
    }

    private static let everyFault = [
        "failover", "--trials", "10", "--fault",
        LeaderFault.allCases.filter { $0 != .transfer }.map(\.rawValue).joined(separator: ","),
    ]

    private var lines: [[String]] {
        let faults = options.quick ? Self.everyFault + ["--trials", "1"] : Self.everyFault
        switch suite {
        case .main, .quick, .storage: return []
        case .failover: return [faults]
        case .endurance:
            let seconds = options.quick ? "5" : "1800"
            return [["run", "kv-a", "--duration", seconds], ["soak", "--duration", seconds]]
        case .full:
            return [["suite", "main", "--no-failover"], ["run", "produce", "--batch", "1"]]
                + [["run", "produce", "--acks", "leader"]]
                + Workload.distinct.map { ["run", $0.rawValue] }
                + ["100", "1024", "16384"].map { ["run", "kv_write", "--value-size", $0] }
                + [["sweep", "kv_write"], ["sweep", "produce"], faults]
        }
    }

    /// The command lines of the storage suite. `fillsync` writes fewer keys, because each write waits for the disk.
    static func storageLines(isQuick: Bool) -> [[String]] {
        let verbs = [
            "fillseq", "readseq", "fillrandom", "readrandom", "multireadrandom", "readmissing", "seekrandom",
            "readwhilewriting", "overwrite", "compact",
        ]
        return [
            ["storage"] + verbs + ["--histogram", "--num", isQuick ? "20000" : "1000000"],
            ["storage", "fillsync", "--histogram", "--threads", "4", "--num", isQuick ? "100" : "10000"],
        ]
    }

    /// Returns the arguments without the names of the command and the suite.
    static func shared(_ arguments: [String]) -> [String] {
        let names = DeclaredCommand(SuiteCommand.self).optionNames
        var words: [String] = []
        for word in arguments.dropFirst() {
            let isValue = words.last.map { names.contains(String($0.drop { $0 == "-" })) } ?? false
            if word.hasPrefix("-") || isValue { words.append(word) }
        }
        return words
    }
}
