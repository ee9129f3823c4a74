// A release build of another commit, in a git worktree of its own below the data folder. Both stay for the next
// comparison; `git worktree remove` takes one away.
import Foundation
import LabKit
import LoadCore

struct CommitBuild {
    /// The revision as the user wrote it plus the short hash, or only the hash if the user gave one.
    let name: String
    let commit: String

    /// - Throws: `usage` when git does not know the word.
    init(_ word: String, checkout: String) throws(LoadGenError) {
        let line = ["git", "-C", checkout, "rev-parse", "--verify", "--quiet", "--end-of-options", word + "^{commit}"]
        guard let output = CommandCapture.run(line), output.status == 0, output.text.count >= 40 else {
            throw .usage("'\(word)' is not a commit of \(checkout)")
        }
        commit = output.text
        let short = String(commit.prefix(9))
        name = commit.hasPrefix(word) ? short : "\(word) (\(short))"
    }

    /// Creates and builds the worktree if necessary. Call it before `SignalThread` starts, so Ctrl-C stops the build.
    /// - Returns: the commit's LoadGen, with its Server beside it.
    func build(checkout: String, data: String) throws(LoadGenError) -> String {
        let folder = "\(data)/commits/\(commit.prefix(12))"
        let built = folder + "/.build/release/LoadGen"
        let isBuilt = ["LoadGen", "Server"].allSatisfy { product in
            FileManager.default.isExecutableFile(atPath: "\(folder)/.build/release/\(product)")
        }
        if isBuilt { return built }
        if !FileManager.default.fileExists(atPath: folder + "/Package.swift") {
            let line = ["git", "-C", checkout, "worktree", "add", "--force", "--detach", folder, commit]
            guard let output = CommandCapture.run(line, deadlineSeconds: 120), output.status == 0 else {
                throw .failed("no worktree could be made; try it by hand: " + line.joined(separator: " "))
            }
        }
        StandardError.write("building \(name) for release in \(folder)\n")
        return try ReleaseBuild.build(checkout: folder, scratch: folder + "/.build")
    }
}
