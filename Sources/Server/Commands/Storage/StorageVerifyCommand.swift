// `Server storage verify`: checks the files of a stopped node's stores and segmented logs. It changes nothing.
import ArgumentParser
import Base
import FileIO
import PosixIO
import SegmentedLog
import ServerConfig
import Storage
import StrataNode
import UserInput

/// Verifies the stores and logs that it finds in a folder or below it.
struct StorageVerifyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Checks every checksum of every store and log below a folder.",
        discussion: """
            The stores must not be open. The exit status is 1 if something is damaged, or if the files of a node \
            contradict each other. It is 3 if a log ends with an interrupted write. That is harmless after a crash: \
            the write was never acknowledged, and the next start removes it. The status is also 3 if logs lack writes \
            that the node's journal holds. An index file that the next start rebuilds is listed, but does not count as \
            damage.
            """)

    @Argument(help: "The folder; a node's data folder, a single store or a single log.")
    var directory: String

    func run() throws {
        try checkJournal()
        let files = try StorageCommand.attempt { () throws(StorageError) in
            try StorageInspection.verify(directory, fileSystem: PosixFileSystem().device)
        }
        let logs: [SegmentedLog.Verification]
        do throws(SegmentedLogError) {
            logs = try SegmentedLog.verifyAll(below: directory, fileSystem: PosixFileSystem().device)
        } catch {
            throw CommandError.failed(error.description)
        }
        guard !files.isEmpty || !logs.isEmpty else {
            throw CommandError.failed("there is no store and no log in \(directory) or below it")
        }
        show(files, logs)
        for fault in files.compactMap(\.fault) { StandardOutput.write(fault) }
        for finding in logs.flatMap(\.findings) { StandardOutput.write(finding.description) }
        let contradictions: [String]
        do throws(NodeError) {
            contradictions = try EvidenceCheck.contradictions(
                in: directory, logs: logs, fileSystem: PosixFileSystem().device)
        } catch {
            throw CommandError.failed(error.description)
        }
        for contradiction in contradictions { StandardOutput.write("contradiction: \(contradiction)") }
        let doubts = try DataFolder.doubts(in: directory, fileSystem: PosixFileSystem().device)
        for doubt in doubts { StandardOutput.write(doubt) }
        let damaged = files.count { $0.fault != nil } + logs.count { $0.isDamaged }
        let all = "\(files.count) files and \(logs.count) logs"
        guard damaged == 0 else { throw CommandError.failed("\(damaged) of \(all) are damaged") }
        guard contradictions.isEmpty else {
            throw CommandError.failed("the node's files have \(contradictions.count) contradictions; see above")
        }
        guard doubts.isEmpty else {
            throw CommandError.failed("the node's identity file, or its registry of groups, is missing or damaged")
        }
        let torn = logs.count(where: \.isTorn)
        guard torn == 0 else {
            throw CommandError.torn("\(torn) of \(all) end with an interrupted write, the others are good")
        }
        StandardOutput.write("all \(all) are good")
    }

    /// After a power cut the logs look damaged until the journal has been written to them.
    private func checkJournal() throws {
        let unsettled: [String]
        do throws(SegmentedLogError) {
            unsettled = try LogJournal.unsettledFiles(directory: directory, fileSystem: PosixFileSystem().device)
        } catch {
            throw CommandError.failed(
                error.description + (error.isDamage ? "; any log may lack its newest entries" : ""))
        }
        guard !unsettled.isEmpty else { return }
        for path in unsettled { StandardOutput.write("\(path) lacks bytes that the journal holds") }
        throw CommandError.torn(
            "\(unsettled.count) logs lack writes that the journal holds; start the node, or run "
                + "\(ProgramName.server) storage repair --journal --data \(directory.shellWord), and verify again")
    }

    private func show(_ files: [FileReport], _ logs: [SegmentedLog.Verification]) {
        var table = TextTable(["file", "what", "bytes", "entries", "verdict"], rightAligned: [2, 3])
        for report in files {
            table.add([
                report.path, report.role, String(report.bytes), String(report.entries),
                report.fault == nil ? "good" : "DAMAGED",
            ])
        }
        for log in logs {
            table.add([
                log.directory, "log, \(log.segments) segments", String(log.bytes), String(log.entries),
                log.isDamaged ? "DAMAGED" : log.isTorn ? "TORN" : "good",
            ])
        }
        StandardOutput.write(table)
    }
}
