// Checks the storage engine's memory against its budget. One process per allocator runs a mixed load over more data
// than fits. Peak and steady memory are the kernel's figures for the whole process.
import Foundation
import LabCluster
import LabKit
import LoadCore
import Memory

extension CostLab {
    private static let threads = 2
    private static let valueBytes = 400
    /// The allowed ratio of memory to budget. The excess covers the program, its libraries and untracked memory.
    private static let excessMax = 1.1
    /// For opening the store and closing it.
    private static let extraSeconds = 300.0

    func memory() throws(LoadGenError) -> [CostRow] {
        let allocators = AllocatorKind.allCases
        let lines = allocators.map { (arguments: memoryArguments($0), log: "\(folder)/\($0.rawValue).log") }
        let seconds = command.minutes * 60 + Self.extraSeconds
        var outputs: [String] = []
        if command.together {
            outputs = try ChildRun.together(loadgen, lines, secondsMax: seconds)
        } else {
            for line in lines { outputs += try ChildRun.together(loadgen, [line], secondsMax: seconds) }
        }
        var rows: [CostRow] = []
        for (allocator, output) in zip(allocators, outputs) {
            guard let found = Self.memory(in: output) else {
                throw .failed("no figure of \(allocator.rawValue): \(output.suffix(300))")
            }
            let limit = Self.excessMax * Double(command.budget)
            rows += [
                .greatest(.memory, "peak with \(allocator.rawValue)", "MiB", [found.peak], atMost: limit),
                .greatest(.memory, "steady with \(allocator.rawValue)", "MiB", [found.steady], atMost: limit),
            ]
        }
        return rows
    }

    private func memoryArguments(_ allocator: AllocatorKind) -> [String] {
        let bytes = command.budget << 20
        return [
            "storage", "mixed", "--allocator=\(allocator.rawValue)", "--duration=\(command.minutes * 60)",
            "--threads=\(Self.threads)", "--rate=\(command.rate)", "--num=\(command.keys)",
            "--value-size=\(Self.valueBytes)", "--disable-wal", "--write-buffer-size=\(bytes / 8)",
            "--memory-budget=\(bytes)", "--db=\(folder)/\(allocator.rawValue)", "--no-write",
        ]
    }

    /// `peak memory 251 MiB, steady memory 232 MiB of a budget of 256 MiB`
    static func memory(in output: String) -> (peak: Double, steady: Double)? {
        func value(_ name: String) -> Double? {
            output.range(of: name + " memory ").flatMap { Double(output[$0.upperBound...].prefix { $0.isNumber }) }
        }
        return value("peak").flatMap { peak in value("steady").map { (peak, $0) } }
    }
}
