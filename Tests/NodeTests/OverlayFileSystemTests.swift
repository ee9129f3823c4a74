// An overlay behaves like a disk, and leaves the disk below it as it is.
import Base
import FileIO
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@Suite(.shared) struct OverlayFileSystemTests {
    private let disk = SimulatedFileSystem(seed: 1)
    private let original = (0..<10_000).map { UInt8(truncatingIfNeeded: $0 % 251 + 1) }

    init() throws {
        try disk.createDirectory("data")
        for name in ["a", "b"] { try disk.replaceFile("data/\(name)", with: original) }
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func aFileHasTheBytesOfItsModel(seed: UInt64) throws {
        let overlay = OverlayFileSystem(over: disk)
        var random = SeededRandom(seed: seed)
        var model = original
        func grow(to size: Int) { model += repeatElement(0, count: max(size - model.count, 0)) }
        for step in 1...40 {
            let file = try overlay.open("data/a", .readWrite)
            let (start, count) = (Int.random(in: 0..<13_000, using: &random), Int.random(in: 1..<9_000, using: &random))
            switch Int.random(in: 0..<4, using: &random) {
            case 0:
                try file.truncate(to: UInt64(start))
                grow(to: start)
                model.removeSubrange(start...)
            case 1:
                try file.reserve(at: UInt64(start), count: UInt64(count))
                grow(to: start + count)
            case let kind:
                let bytes = [UInt8](repeating: kind == 2 ? 0 : UInt8(step), count: count)
                if kind == 2 {
                    try file.zeroFill(at: UInt64(start), count: UInt64(count))
                } else {
                    try file.write(bytes: bytes, at: UInt64(start))
                }
                grow(to: start + count)
                model.replaceSubrange(start..<start + count, with: bytes)
            }
            try #require(try overlay.readFile("data/a") == model, "step \(step)")
            try #require(try file.read(count: start, at: UInt64(count)) == Array(model.dropFirst(count).prefix(start)))
        }
        #expect(try disk.readFile("data/a") == original)
    }

    @Test func namesChangeOnlyInTheOverlay() throws {
        let overlay = OverlayFileSystem(over: disk)
        try overlay.rename("data/a", to: "data//c")
        try overlay.replaceFile("data/b", with: [1])
        try overlay.createDirectory("data/new/log")
        try overlay.replaceFile("data/new/log/d", with: [2])
        #expect(try overlay.list("data") == ["b", "c", "new"] && overlay.list("data/new/log") == ["d"])
        #expect(try overlay.readFile("data/c") == original && overlay.readFile("data/b") == [1])
        #expect(throws: FileIOError.self) { try overlay.open("data/a", .read) }
        #expect(throws: FileIOError.self) { try overlay.open("data/b", .create) }
        try overlay.remove("data/b")
        #expect(try overlay.open("data/b", .createOrOpen).size() == 0)
        #expect(try disk.list("data") == ["a", "b"] && disk.readFile("data/b") == original)
    }
}
