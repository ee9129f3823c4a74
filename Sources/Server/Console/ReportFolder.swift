// The benchmark reports that `--console-reports` names: HTML files in the folder and in its direct subfolders. A name
// from a request is only compared with the listing, and symbolic links are not listed, so no other file can be read.
import Foundation

/// Lists and reads reports. Its methods block.
struct ReportFolder: Sendable {
    /// The most reports that are listed. Later ones in the order of names can't be read.
    static let reportsMax = 200
    /// The largest report. A larger file is not listed.
    static let reportBytesMax = 8 * 1024 * 1024
    /// A report runs no script, loads nothing and has an origin of its own.
    static let policy = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'"

    let path: String

    /// Paths below the folder, sorted.
    func names() throws -> [String] {
        var found: [String] = []
        for name in try entries("") where found.count < Self.reportsMax {
            found += (isFolder(name) ? (try? entries(name + "/")) ?? [] : [name]).filter(isReport)
        }
        return Array(found.prefix(Self.reportsMax))
    }

    /// A report's content; nil when the listing does not have the name.
    func read(_ name: String) throws -> Data? {
        guard let listed = try names().first(where: { $0 == name }) else { return nil }
        return FileManager.default.contents(atPath: "\(path)/\(listed)")
    }

    private func entries(_ folder: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: "\(path)/\(folder)").filter { !$0.hasPrefix(".") }
            .sorted().map { folder + $0 }
    }

    private func isReport(_ name: String) -> Bool {
        guard name.hasSuffix(".html"), let file = attributes(name), let size = file[.size] as? NSNumber else {
            return false
        }
        return file[.type] as? FileAttributeType == .typeRegular && size.intValue <= Self.reportBytesMax
    }

    private func isFolder(_ name: String) -> Bool { attributes(name)?[.type] as? FileAttributeType == .typeDirectory }

    /// Does not follow a symbolic link.
    private func attributes(_ name: String) -> [FileAttributeKey: Any]? {
        try? FileManager.default.attributesOfItem(atPath: "\(path)/\(name)")
    }
}
