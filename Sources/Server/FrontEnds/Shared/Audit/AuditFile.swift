// A file of lines that is rotated by size: `audit.log` becomes `audit.log.1`, and so on. A new file gets mode 0600. It
// is opened for each batch, so another program may move it away at any time. Its calls block: only the audit log's
// thread and the start of a node may make them.
import Foundation

/// The newest file of a log and its older generations.
struct AuditFile: Sendable {
    let path: String
    /// A file is rotated before a batch would make it larger.
    let bytesMax: Int
    /// Older files that are kept; at least 1.
    let generations: Int

    /// The size of the newest file; 0 if there is none, and for a pipe or a terminal.
    var byteCount: Int {
        let status = (try? FileManager.default.attributesOfItem(atPath: path)) ?? [:]
        return status[.type] as? FileAttributeType == .typeRegular ? (status[.size] as? NSNumber)?.intValue ?? 0 : 0
    }

    /// Appends whole lines.
    /// - Returns: 0, or the number of the error.
    func append(_ lines: [UInt8], isDurable: Bool) -> Int32 {
        let size = byteCount
        if size > 0, size + lines.count > bytesMax {
            for number in (1...generations).reversed() {
                let newer = number == 1 ? path : "\(path).\(number - 1)"
                guard rename(newer, "\(path).\(number)") == 0 || errno == ENOENT else { return errno }
            }
        }
        let file = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return errno }
        defer { close(file) }
        let end = lseek(file, 0, SEEK_END)
        var rest = lines[...]
        while !rest.isEmpty {
            // Unsafe: write(2) takes a pointer, which does not outlive the call.
            let written = rest.withUnsafeBytes { write(file, $0.baseAddress, $0.count) }
            let code = errno
            guard written >= 0 || code == EINTR else {
                // Half a line would spoil the next one too.
                _ = ftruncate(file, end)
                return code
            }
            rest = rest.dropFirst(max(written, 0))
        }
        // A pipe can't be synced.
        return !isDurable || fdatasync(file) == 0 || errno == EINVAL ? 0 : errno
    }
}
