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
    /// The time that a process gets to open its store and to close it.
    private static let extraSeconds = 300.0

    func memory() throws(LoadGenError) -> [CostRow] {
        let allocators = AllocatorKind.allCases
        let lines = allocators.map { (arguments: memoryArguments($0), log: "\(folder)/\($0.rawValue).log") }
        let seconds = command.minutes * 60 + Self.extraSeconds
        for together in command.together ? [lines] : lines.map({ [$0] }) {
            _ = try ChildRun.together(loadgen, together, secondsMax: seconds)
        }
        var rows: [CostRow] = []
        for allocator in allocators {
            let result = try StorageResult(below: results(of: allocator))
            guard let peak = result.mebibytes("peak"), let steady = result.mebibytes("steady") else {
                throw .failed("the run with \(allocator.rawValue) did not report its peak and steady memory")
            }
            let limit = Self.excessMax * Double(command.budget)
            rows += [
                .greatest(.memory, "peak with \(allocator.rawValue)", "MiB", [peak], atMost: limit),
                .greatest(.memory, "steady with \(allocator.rawValue)", "MiB", [steady], atMost: limit),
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
            "--memory-budget=\(bytes)", "--db=\(folder)/\(allocator.rawValue)", "--results=\(results(of: allocator))",
        ]
    }

    private func results(of allocator: AllocatorKind) -> String { "\(folder)/\(allocator.rawValue)-results" }
}
