// Asks the kernel to forget the pages of files, so that reads reach the disk. It is only advice, as for fio's own cold
// reads, and changes no file.
import Foundation
import Glibc

package enum PageCache {
    /// Evicts a file's pages.
    /// - Parameter syncing: whether to sync the file first. The kernel does not evict pages that are not on the disk
    ///   yet.
    package static func evict(file path: String, syncing: Bool) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        if syncing { fdatasync(file) }
        posix_fadvise(file, 0, 0, Int32(POSIX_FADV_DONTNEED))
        close(file)
    }

    /// Evicts all files below a folder.
    package static func evict(below folder: String, syncing: Bool) {
        for name in (try? FileManager.default.subpathsOfDirectory(atPath: folder)) ?? [] {
            evict(file: folder + "/" + name, syncing: syncing)
        }
    }
}
