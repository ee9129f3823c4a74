// The single-threaded loops of `LoadGen disk`. The file is prepared and synced before timing starts. A short read or a
// failed operation ends the run, because errors would invalidate the figure.
import Base
import FileIO
import Foundation
import Glibc
import IOBackend
import LabCluster
import LabKit
import LoadCore
import UringIO

struct DiskBench {
    let command: DiskCommand
    let backend: any FileSystem

    /// Runs the command and returns its report line and its result. The command must have been checked.
    static func run(_ command: DiskCommand) throws(LoadGenError) -> (line: String, sample: DiskSample) {
        var options = UringOptions()
        // Submit the writes to all logs in one call. By default, submit reads one by one, so the device starts at once.
        options.inFlightMax = max(command.depth, command.logs)
        options.perEnterMax = max(command.perEnter, command.logs)
        if command.ringAlone { options.batchMin = 1 }
        let choice = IOBackend(command.io, options)
        let bench = DiskBench(command: command, backend: choice.fileSystem)
        let folder = command.folder + "/disk-\(getpid())"
        let claim = try DataClaim(folder)
        defer { claim.release() }
        do throws(FileIOError) {
            try choice.fileSystem.createDirectory(folder)
            defer { try? choice.fileSystem.removeTree(folder) }
            let tally = try bench.measure(folder + "/data")
            return (
                bench.line(tally, choice), DiskSample(backend: choice.kind.rawValue, operationsPerSecond: tally.rate)
            )
        } catch {
            throw LoadGenError.failed(error.description)
        }
    }

    private struct Tally {
        var operations = 0
        var seconds = 0.0

        var rate: Double { Double(operations) / max(seconds, 1e-9) }
    }

    private func measure(_ path: String) throws(FileIOError) -> Tally {
        let caching: FileCaching = command.direct ? .direct : .buffered
        var files: [any File] = []
        for number in 0..<command.logs {
            try prepare("\(path)-\(number)")
            files.append(try backend.open("\(path)-\(number)", .readWrite, caching))
        }
        let memory = UnsafeMutableRawBufferPointer.allocate(
            byteCount: command.blockSize * Self.batch(command.depth), alignment: FileCaching.alignmentBytes)
        defer { memory.deallocate() }
        memory.initializeMemory(as: UInt8.self, repeating: 0x5a)
        guard command.pattern == .append else { return try readAtRandom(files[0], memory) }
        return try append(files, UnsafeRawBufferPointer(rebasing: memory[..<command.blockSize]))
    }

    /// Requests per batch: a multiple of the queue depth, so that the device stays busy.
    private static func batch(_ depth: Int) -> Int { depth == 1 ? 1 : depth * 16 }

    private var fileBytes: Int { command.fileSize / command.logs }

    private func prepare(_ path: String) throws(FileIOError) {
        let file = try backend.open(path, .create)
        switch (command.pattern, command.file) {
        case (.append, .growing): break
        case (.append, .preallocated): try file.reserve(at: 0, count: UInt64(fileBytes))
        case (.append, .recycled), (.randread, _): try file.zeroFill(at: 0, count: UInt64(fileBytes))
        }
        try file.sync()
        // Cold reads: what the preparation left in the page cache is dropped.
        PageCache.evict(file: path, syncing: false)
    }

    /// Repeats `step` until the time is over. Each step makes `operations`, and returns whether another can follow.
    private func loop(operations: Int, _ step: () throws(FileIOError) -> Bool) throws(FileIOError) -> Tally {
        var (tally, goesOn) = (Tally(), true)
        let (begun, seconds) = (MonotonicClock.now(), command.seconds)
        while goesOn, tally.seconds < seconds {
            goesOn = try step()
            tally.operations += operations
            tally.seconds = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
        }
        return tally
    }

    private func readAtRandom(
        _ file: any File, _ memory: UnsafeMutableRawBufferPointer
    ) throws(FileIOError) -> Tally {
        var random = SeededRandom(seed: command.seed, stream: 1)
        let (size, blocks) = (command.blockSize, command.fileSize / command.blockSize)
        let batchSize = Self.batch(command.depth)
        return try loop(operations: batchSize) { () throws(FileIOError) in
            guard batchSize > 1 else {
                try check(try file.read(into: memory, at: UInt64(random.below(blocks) * size)), file)
                return true
            }
            var batch = (0..<batchSize).map { slot in
                let buffer = UnsafeMutableRawBufferPointer(rebasing: memory[slot * size..<(slot + 1) * size])
                return FileOperation(file, .read(into: buffer, at: UInt64(random.below(blocks) * size)))
            }
            backend.perform(&batch)
            for operation in batch { try check(try operation.get(), file) }
            return true
        }
    }

    /// Appends one durable block to each log. Several logs get theirs in one batch, like a node with new entries in
    /// all partitions.
    private func append(_ files: [any File], _ block: UnsafeRawBufferPointer) throws(FileIOError) -> Tally {
        let durability: WriteDurability = command.dsync ? .power : .process
        // Stop at the end of the prepared range: later appends would measure a growing file.
        let end = command.file == .growing ? UInt64.max : UInt64(fileBytes)
        var position: UInt64 = 0
        return try loop(operations: files.count) { () throws(FileIOError) in
            if files.count == 1 {
                try files[0].write([block], at: position, durability: durability)
                if durability == .process { try files[0].sync() }
            } else {
                try perform(files.map { FileOperation($0, .write([block], at: position, durability: durability)) })
                if durability == .process { try perform(files.map { FileOperation($0, .sync) }) }
            }
            position += UInt64(block.count)
            return position + UInt64(block.count) <= end
        }
    }

    private func perform(_ operations: [FileOperation]) throws(FileIOError) {
        var batch = operations
        backend.perform(&batch)
        for operation in batch { _ = try operation.get() }
    }

    private func check(_ moved: Int, _ file: any File) throws(FileIOError) {
        guard moved == command.blockSize else {
            throw FileIOError(
                operation: .read, path: file.path, reason: .other,
                detail: "only \(moved) of \(command.blockSize) bytes were read")
        }
    }

    /// Formats `randread : 12.3 micros/op 81234 ops/sec …; key=value …`, as db_bench does.
    private func line(_ tally: Tally, _ choice: IOBackend) -> String {
        let rate = tally.rate
        let name = TextTable.pad(command.pattern.rawValue, 10)
        var text = "\(name) : \(NumberText.fixed(1e6 / max(rate, 1e-9), 3)) micros/op \(UInt64(rate)) ops/sec "
        text += "\(NumberText.fixed(tally.seconds, 3)) seconds \(tally.operations) operations; "
        text += "io=\(choice.kind.rawValue) direct=\(command.direct) depth=\(command.depth) block=\(command.blockSize)"
        if command.pattern == .append {
            text += " logs=\(command.logs) file=\(command.file.rawValue) sync=\(command.dsync ? "dsync" : "fdatasync")"
        }
        if let uring = choice.uringStatistics, uring.submitted > 0 {
            text += "; \(NumberText.fixed(uring.submittedPerEnter, 1)) requests per enter, "
            text += "\(uring.shortTransfers) short, \(uring.workerThreads) worker threads"
        }
        return text
    }
}
