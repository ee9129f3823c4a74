// The further processes of `--workers`. They run this process's command line, and meet it in a folder.
import Foundation
import Glibc
import LabKit
package import LoadCore

package final class Workers {
    package let folder: String
    private let claim: DataClaim
    private var children: [ChildProcess] = []

    package init() throws(LoadGenError) {
        folder = "\(FileManager.default.currentDirectoryPath)/.bench-data/generators-\(getpid())"
        claim = try DataClaim(folder)
        try LoadGenError.wrapping(
            FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true))
    }

    /// Call it on the main thread.
    package func start(_ arguments: [String]) throws(LoadGenError) {
        let executable = try LoadGenError.wrapping(PackageCheckout.runningExecutable())
        children.append(try ChildProcess(executable: executable, arguments: arguments, logPath: log(children.count)))
    }

    private func log(_ index: Int) -> String { "\(folder)/\(index).log" }

    /// Throws if one has ended.
    package func check() throws(LoadGenError) {
        guard let index = children.firstIndex(where: \.hasEnded) else { return }
        let words = SystemFiles.text(log(index)).split(whereSeparator: \.isNewline).last ?? "no output"
        throw .failed("a generator has ended, \(children[index].status): \(words)")
    }

    /// Gives them time to remove their data from the servers.
    /// - Parameter isOver: whether they have posted their results, and so end by themselves.
    package func finish(isOver: Bool) {
        ChildRun.stop(children, signalling: !isOver)
        try? FileManager.default.removeItem(atPath: folder)
        claim.release()
    }
}
