// File helpers for storage tests on the simulated disk.
import FileIO
import SimulatedIO

extension SimulatedFileSystem {
    /// Replaces a file's content durably.
    func setBytes(_ path: String, _ bytes: [UInt8]) throws {
        let file = try open(path, .createOrOpen)
        try file.truncate(to: 0)
        try file.write(bytes: bytes, at: 0)
        try file.sync()
        try syncDirectory(directory(of: path))
    }

    func bytes(_ path: String) throws -> [UInt8] { try readFile(path) ?? [] }

    /// Returns the paths of the files in `folder` whose names end with `suffix`.
    func files(in folder: String, suffix: String = "") throws -> [String] {
        try list(folder).filter { $0.hasSuffix(suffix) }.map { folder + "/" + $0 }
    }
}
