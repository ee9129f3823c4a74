// The release programs of a commit. Scripts/build-release builds them, and keeps them for the next comparison.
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

    /// Builds the programs unless they are cached. Call it before `SignalThread` starts, so Ctrl-C stops the build.
    /// - Returns: the commit's LoadGen, with its Server beside it.
    func build(checkout: String) throws(LoadGenError) -> String {
        let line = [checkout + "/Scripts/build-release", commit, "Server", "LoadGen"]
        return try ReleaseBuild.folder(builtBy: line, namedBy: line) + "/LoadGen"
    }
}
