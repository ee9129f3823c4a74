// A data folder or a backup may be the root of a volume. It then holds `lost+found`, which belongs to the file system
// and which only root may read. Strata must never open or remove it.
package import FileIO

extension FileSystem {
    /// The names in a folder, without `lost+found`.
    package func listContents(_ path: String) throws(FileIOError) -> [String] {
        try list(path).filter { $0 != "lost+found" }
    }
}
