// The version that both programs report. A module that imports CBuildInfo is compiled again for each commit, so no
// other module may.
import CBuildInfo

package enum StrataVersion {
    /// The version of the features and formats.
    package static let number = String(cString: strata_version())
    /// The first twelve digits of the build's commit, with '+' if the build may have later changes; empty if unknown.
    package static let commit = String(cString: strata_build_commit())
    /// The text that `Server --version` prints.
    package static let message = "strata \(number)" + (commit.isEmpty ? "" : " (commit \(commit))")
}
