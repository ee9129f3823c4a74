// The folder that `backup` or `restore` writes into. The operator may have prepared it: as a mount point, behind a
// link, or with an owner and a mode. So an existing folder is only filled, and never replaced.
import FileIO
import ServerConfig
import StrataNode

enum TargetFolder {
    /// Creates the folder unless it exists. Blocks.
    /// - Parameter leftover: a name that the caller removes itself.
    /// - Returns: whether the folder was created.
    /// - Throws: `CommandError` if it holds anything else, or can't be made.
    @discardableResult
    static func prepare(_ path: String, ignoring leftover: String? = nil, _ fileSystem: any FileSystem) throws -> Bool {
        if try fileSystem.exists(path) {
            guard let name = try fileSystem.listContents(path).first(where: { $0 != leftover }) else { return false }
            throw CommandError.failed(
                "\(path) is not empty: it holds \(name); give an empty folder, or one that does not exist yet")
        }
        do {
            try fileSystem.createDirectory(path)
        } catch {
            throw CommandError.failed(
                "\(path) can't be made: \(error); if it is a link, create the folder that it points to")
        }
        // `..` also finds the parent of a path that ends with a slash.
        try fileSystem.syncDirectory(path.hasSuffix("/") ? path + ".." : fileSystem.directory(of: path))
        return true
    }
}
