// Reserves space so that a node can start on a full disk, like CockroachDB's ballast file. Every start writes some
// files, which fails if another program has filled the disk. On a full disk the ballast is deleted before anything is
// opened; the next start with enough space recreates it.
package import FileIO
import Logging

package struct DiskBallast {
    /// The size of the file. On a small disk it is 1/40 of the capacity instead.
    static let bytesMax: UInt64 = 64 << 20

    let folder: String
    package let fileSystem: any FileSystem

    package init(folder: String, fileSystem: any FileSystem) {
        self.folder = folder
        self.fileSystem = fileSystem
    }

    private var path: String { "\(folder)/node/ballast" }

    /// Deletes the ballast if the free space is less than the ballast's size.
    /// - Returns: the bytes that became free; 0 when nothing was done.
    package func release() -> UInt64 {
        // Ignore disk errors here: opening the node's files will report them.
        guard let space = try? fileSystem.space(at: folder), let bytes = size,
            space.freeBytes < Self.bytes(of: space)
        else { return 0 }
        guard (try? fileSystem.remove(path)) != nil else { return 0 }
        return bytes
    }

    /// Creates the ballast if more than a fifth of the disk is free. If that fails, the node runs without it.
    package func reserve() {
        guard size == nil, let space = try? fileSystem.space(at: folder),
            space.freeBytes > space.totalBytes / 5
        else { return }
        do throws(FileIOError) {
            try fileSystem.open(path, .create).reserve(at: 0, count: Self.bytes(of: space))
        } catch {
            try? fileSystem.remove(path)
        }
    }

    private var size: UInt64? {
        guard (try? fileSystem.exists(path)) == true else { return nil }
        return try? fileSystem.open(path, .read).size()
    }

    private static func bytes(of space: DiskSpace) -> UInt64 { min(bytesMax, space.totalBytes / 40) }
}
