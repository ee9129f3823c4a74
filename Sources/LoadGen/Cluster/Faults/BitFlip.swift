// One bit of one `.log` or `.sst` file of a node that is down, flipped and flipped back. Each file's last 16 KiB are
// spared, because a log's damaged last frame may look like a torn one. The bit may lie in a log's unused space.
import Base
import Foundation
import Glibc
import LabKit
import LoadCore

struct BitFlip: Hashable, Sendable {
    let path: String
    let position: UInt64
    let mask: UInt8
    /// The original bytes around the bit. If they have changed since, the flip is not reverted.
    private let neighbours: [UInt8]
    private let start: UInt64

    private static let neighbourBytes: UInt64 = 32
    private static let sparedBytes: UInt64 = 16_384
    private static let suffixes = [".log", ".sst"]

    var name: String { path.split(separator: "/").suffix(2).joined(separator: "/") }

    /// Nil when no `.log` or `.sst` file below `folder` is large enough, or the chosen one can't be read.
    static func choose(in folder: String, _ random: inout SeededRandom) -> BitFlip? {
        let names = FileManager.default.enumerator(atPath: folder)?.compactMap { $0 as? String } ?? []
        let files = names.filter { name in suffixes.contains { name.hasSuffix($0) } }.sorted()
            .map { (path: folder + "/" + $0, size: size(folder + "/" + $0)) }
            .filter { $0.size > 2 * sparedBytes }
        guard !files.isEmpty else { return nil }
        let file = files[random.below(files.count)]
        let position = UInt64(random.below(Int(file.size - sparedBytes)))
        let start = position - min(position, neighbourBytes)
        guard let bytes = read(file.path, start, Int(2 * neighbourBytes)) else { return nil }
        return BitFlip(
            path: file.path, position: position, mask: 1 << UInt8(random.below(8)), neighbours: bytes, start: start)
    }

    func apply() throws(LoadGenError) {
        try write(neighbours[Int(position - start)] ^ mask)
    }

    /// - Returns: false when the file is gone or the bytes around the bit have changed since.
    func revert() throws(LoadGenError) -> Bool {
        var damaged = neighbours
        damaged[Int(position - start)] ^= mask
        guard BitFlip.read(path, start, neighbours.count) == damaged else { return false }
        try write(neighbours[Int(position - start)])
        return true
    }

    private func write(_ byte: UInt8) throws(LoadGenError) {
        let descriptor = open(path, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw LoadGenError.failed("can't open \(path): \(String(cString: strerror(errno)))")
        }
        defer { close(descriptor) }
        var byte = byte
        guard pwrite(descriptor, &byte, 1, off_t(position)) == 1, fsync(descriptor) == 0 else {
            throw LoadGenError.failed("can't write \(path): \(String(cString: strerror(errno)))")
        }
    }

    private static func size(_ path: String) -> UInt64 {
        var facts = stat()
        return stat(path, &facts) == 0 ? UInt64(facts.st_size) : 0
    }

    private static func read(_ path: String, _ position: UInt64, _ count: Int) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: count)
        return pread(descriptor, &bytes, count, off_t(position)) == count ? bytes : nil
    }
}
