// Checks whether the running kernel offers io_uring, with the operations that the backend uses. It sets up a ring and
// sends one request through it. It leaves nothing behind, and must never claim a feature that the kernel did not grant.
import CLiburing
import Glibc

/// The running kernel's support for io_uring.
public enum UringProbe: Sendable, Hashable, CustomStringConvertible {
    /// A ring was set up and completed a request.
    case available(flags: [String], features: [String])
    /// io_uring can't be used; the value gives the reason in one line.
    case unavailable(String)

    /// The ring that is tried is as large as the real ones, because a kernel may count it as locked memory.
    private static let entries: UInt32 = UInt32(UringRing.entries)

    /// Sets of setup flags to try, best first: newer kernels save interrupts and locks when one thread owns the ring
    /// (SINGLE_ISSUER since Linux 6.0, DEFER_TASKRUN since 6.1).
    static let attempts: [[(name: String, flag: UInt32)]] = [
        [("SINGLE_ISSUER", IORING_SETUP_SINGLE_ISSUER), ("DEFER_TASKRUN", IORING_SETUP_DEFER_TASKRUN)],
        [("SINGLE_ISSUER", IORING_SETUP_SINGLE_ISSUER)],
        [("COOP_TASKRUN", IORING_SETUP_COOP_TASKRUN)],
        [],
    ]

    private static let featureNames: [(name: String, flag: UInt32)] = [
        ("NODROP", IORING_FEAT_NODROP), ("SUBMIT_STABLE", IORING_FEAT_SUBMIT_STABLE),
        ("FAST_POLL", IORING_FEAT_FAST_POLL), ("EXT_ARG", IORING_FEAT_EXT_ARG),
        ("NATIVE_WORKERS", IORING_FEAT_NATIVE_WORKERS), ("RSRC_TAGS", IORING_FEAT_RSRC_TAGS),
        ("CQE_SKIP", IORING_FEAT_CQE_SKIP), ("LINKED_FILE", IORING_FEAT_LINKED_FILE),
    ]

    /// The operations that `UringRequest` submits. Linux has had READ and WRITE since 5.6.
    static let operations: [(name: String, code: UInt32)] = [
        ("READ", IORING_OP_READ.rawValue), ("WRITE", IORING_OP_WRITE.rawValue), ("WRITEV", IORING_OP_WRITEV.rawValue),
        ("FSYNC", IORING_OP_FSYNC.rawValue),
    ]

    /// Names the operations that a ring does not offer. A kernel before 5.6 can't be asked, so it offers none.
    static func missing(
        _ operations: [(name: String, code: UInt32)], in ring: UnsafeMutablePointer<io_uring>
    ) -> [String] {
        guard let offered = io_uring_get_probe_ring(ring) else { return operations.map(\.name) }
        defer { io_uring_free_probe(offered) }
        return operations.filter { io_uring_opcode_supported(offered, Int32($0.code)) == 0 }.map(\.name)
    }

    /// Probes now. Call it on a thread that may block.
    public static func run() -> UringProbe { run(needing: operations) }

    static func run(needing operations: [(name: String, code: UInt32)]) -> UringProbe {
        var refusal: Int32 = 0
        for flags in attempts {
            var ring = io_uring()
            var parameters = io_uring_params()
            parameters.flags = flags.reduce(0) { $0 | $1.flag }
            let result = io_uring_queue_init_params(entries, &ring, &parameters)
            if result == 0 {
                defer { io_uring_queue_exit(&ring) }
                if let failure = roundTrip(&ring) { return .unavailable(failure) }
                let lacking = missing(operations, in: &ring)
                guard lacking.isEmpty else {
                    return .unavailable("the kernel does not offer \(joined(lacking)) (Linux 5.6 or later is needed)")
                }
                let features = featureNames.filter { parameters.features & $0.flag != 0 }
                return .available(flags: flags.map(\.name), features: features.map(\.name))
            }
            refusal = -result
            // An older kernel returns EINVAL for an unknown flag. Other flags can't help with any other error.
            if refusal != EINVAL { break }
        }
        return .unavailable(reason(refusal))
    }

    /// Sends one empty request through the ring; nil when it came back.
    private static func roundTrip(_ ring: inout io_uring) -> String? {
        guard let entry = io_uring_get_sqe(&ring) else { return "a new ring has no free submission entry" }
        io_uring_prep_nop(entry)
        let submitted = io_uring_submit(&ring)
        guard submitted == 1 else {
            return "submitting a test request to the ring failed: \(reason(submitted < 0 ? -submitted : EIO))"
        }
        var completion: UnsafeMutablePointer<io_uring_cqe>?
        let waited = io_uring_wait_cqe(&ring, &completion)
        guard waited == 0, let completion else { return "the ring did not complete a test request: \(reason(-waited))" }
        io_uring_cqe_seen(&ring, completion)
        return nil
    }

    /// A seccomp filter chooses its own error: podman's says ENOSYS, as an old kernel does, and Docker's says EPERM.
    /// - Parameter lines: reads a file of the kernel; a missing one has no lines.
    static func reason(_ code: Int32, lines: (String) -> [String] = lines(ofFile:)) -> String {
        // Linux has this setting from 6.6 on, if it has io_uring.
        let disabled = lines("/proc/sys/kernel/io_uring_disabled").first
        let isFiltered = lines("/proc/self/status").contains("Seccomp:\t2")
        let seccomp =
            "a seccomp filter forbids io_uring\(code == ENOSYS && disabled == nil ? ", or the kernel has none" : ""); "
            + "start a container with --security-opt seccomp=Deploy/docker/seccomp.json"
        return switch code {
        case EPERM where disabled ?? "0" != "0": "the sysctl kernel.io_uring_disabled forbids io_uring"
        case ENOSYS where isFiltered, EPERM where isFiltered: seccomp
        case ENOSYS: "the kernel has no io_uring (Linux 5.6 or later is needed)"
        case EPERM, EACCES: "a security module, such as SELinux or AppArmor, forbids io_uring"
        case ENOMEM: "the limit on locked memory is too low for a ring (ulimit -l)"
        case EMFILE: "the process has too many rings or open files"
        default: "io_uring_setup failed with errno \(code)"
        }
    }

    static func lines(ofFile path: String) -> [String] {
        guard let file = fopen(path, "re") else { return [] }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 16 << 10)
        let count = fread(&bytes, 1, bytes.count, file)
        return bytes[..<count].split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The flags and features, or the reason why io_uring is unavailable, in one line.
    public var description: String {
        switch self {
        case .available(let flags, let features):
            "io_uring is available; flags: \(Self.joined(flags)); features: \(Self.joined(features))"
        case .unavailable(let reason):
            "io_uring is not available: \(reason)"
        }
    }

    private static func joined(_ names: [String]) -> String {
        names.isEmpty ? "none" : names.joined(separator: " ")
    }
}
