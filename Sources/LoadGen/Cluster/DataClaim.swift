// Records which run owns a data folder. A killed run can't clean up, so the next run in the same parent folder kills
// the processes that still use the folder and removes it. The folder of a live run is never touched.
import Base
package import Foundation
import Glibc
import LabKit
package import LoadCore

/// A run's claim on its folder: a lock on the file `<folder>.loadgen-claim`. The kernel takes the lock back when the
/// process ends, however it ends.
package final class DataClaim {
    private let path: String
    private let file: Int32

    private static let suffix = ".loadgen-claim"
    /// First line of a claim file. A non-empty file with another first line is not ours, whatever its name.
    private static let mark = "LoadGen's data"
    private static let remedy: String =
        "start in a folder that you may write, on the disk to be measured: cd \"$(mktemp -d -p /var/tmp)\""
    private static let keeps = "keep"
    private static let endSeconds = 10.0
    private static let lockSeconds = 10.0

    /// Removes the leftovers of dead runs beside `folder`, then claims `folder`, which need not exist yet.
    /// - Parameter keepsData: the data stays, even when the run is killed.
    package init(_ folder: String, keepsData: Bool = false) throws(LoadGenError) {
        let parent = URL(fileURLWithPath: folder).deletingLastPathComponent().path
        do {
            try FileManager.default.createDirectory(atPath: parent, withIntermediateDirectories: true)
        } catch {
            throw .failed(
                "can't create \(parent) for the data (\(error.localizedDescription)); \(Self.remedy)")
        }
        for line in Self.clear(parent) { StandardError.write(line + "\n") }
        path = folder + Self.suffix
        file = try Self.lock(path)
        let text = Array("\(Self.mark)\n\(getpid())\n\(keepsData ? Self.keeps : "")\n".utf8)
        guard write(file, text, text.count) == text.count else {
            let reason = String(cString: strerror(errno))
            unlink(path)
            throw .failed("can't write \(path): \(reason); free disk space, or run LoadGen in another folder")
        }
    }

    deinit { close(file) }

    /// Removes the claim once the folder is deleted or kept on purpose. Without this call, the next run cleans up.
    package func release() { unlink(path) }

    private static func lock(_ path: String) throws(LoadGenError) -> Int32 {
        let deadline = MonotonicClock.now() + UInt64(lockSeconds * 1e9)
        while true {
            let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
            guard file >= 0 else {
                throw .failed("can't create \(path): \(String(cString: strerror(errno))); \(remedy)")
            }
            // Between open and flock, another run may have mistaken the file for a stale claim and removed it.
            if flock(file, LOCK_EX | LOCK_NB) == 0 {
                if isSame(file, path) { return file }
            } else if errno != EWOULDBLOCK && errno != EINTR || MonotonicClock.now() > deadline {
                let reason = String(cString: strerror(errno))
                close(file)
                throw .failed(
                    "can't lock \(path): \(reason); keep the data on a local disk, in a folder of this machine")
            }
            close(file)
            MonotonicClock.sleep(seconds: 0.001)
        }
    }

    /// Kills the processes of dead runs in `parent` and removes their data, unless a run asked to keep it.
    /// - Returns: one message for each dead run that had written its claim.
    static func clear(_ parent: String) -> [String] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? []
        return names.filter { $0.hasSuffix(suffix) && $0 != suffix }.sorted().compactMap { name in
            let path = parent + "/" + name
            let file = open(path, O_RDWR | O_CLOEXEC)
            guard file >= 0 else { return nil }
            defer { close(file) }
            guard flock(file, LOCK_EX | LOCK_NB) == 0, isSame(file, path) else { return nil }
            guard let text = try? String(contentsOfFile: path, encoding: .utf8) else { return nil }
            // The run was killed before it wrote the claim, so it had no folder yet.
            guard !text.isEmpty else {
                unlink(path)
                return nil
            }
            let words = text.split(separator: "\n")
            guard let pid = words.dropFirst().first.flatMap({ pid_t($0) }), words[0] == mark else { return nil }
            defer { unlink(path) }
            // Process ids are reused: if the id is alive, the namespaces may belong to another run.
            if pid == getpid() || kill(pid, 0) != 0 && errno == ESRCH { NamespaceNetwork.removeLeftovers(of: pid) }
            let folder = String(path.dropLast(suffix.count))
            // Kill nothing here: a user may be running their own server on the kept data.
            if words.count > 2, words[2] == keeps { return "\(folder) belongs to a run that was killed; kept as asked" }
            let ended = endProcesses(usingDataBelow: folder)
            try? FileManager.default.removeItem(atPath: folder)
            unlink(folder + ".log")
            return "removed the leftovers of a killed run: \(folder), \(ended) processes"
        }
    }

    private static func isSame(_ file: Int32, _ path: String) -> Bool {
        var (open, named) = (stat(), stat())
        return fstat(file, &open) == 0 && stat(path, &named) == 0 && open.st_ino == named.st_ino
    }

    /// Kills every process whose `--data` is in `folder`, and waits up to `endSeconds` until they are gone.
    private static func endProcesses(usingDataBelow folder: String) -> Int {
        let found = processes(usingDataBelow: folder)
        for pid in found { kill(pid, SIGKILL) }
        let deadline = MonotonicClock.now() + UInt64(endSeconds * 1e9)
        while !processes(usingDataBelow: folder).isEmpty, MonotonicClock.now() < deadline {
            MonotonicClock.sleep(seconds: 0.005)
        }
        return found.count
    }

    /// Returns the processes whose `--data` is in `folder`. Zombies have no command line, so they are not listed.
    package static func processes(usingDataBelow folder: String) -> [pid_t] {
        SystemFiles.processes.filter { pid in
            let words = SystemFiles.text("/proc/\(pid)/cmdline").split(separator: "\0")
            return zip(words, words.dropFirst()).contains { $0 == "--data" && $1.hasPrefix(folder + "/") }
        }
    }
}
