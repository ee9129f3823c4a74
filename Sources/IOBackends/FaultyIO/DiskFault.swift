// Parses the disk faults that can be injected into a server, and wraps a file system with them. For experiments only: a
// wrapped disk is slower, and fails on purpose.
public import FileIO

/// One fault, such as `power-loss` or `disk-stall=500`.
public struct DiskFault: Sendable, Hashable, CustomStringConvertible {
    /// The kinds of fault, with their command-line names.
    public enum Kind: String, Sendable, Hashable, CaseIterable {
        /// Unsynced data stays in this process's memory, so that `kill -9` acts like a power cut.
        case powerLoss = "power-loss"
        /// One in 256 writes and syncs is delayed by `amount` milliseconds.
        case stall = "disk-stall"
        /// Every sync and durable write is delayed by a random time of up to `amount` milliseconds.
        case slow = "disk-slow"
        /// Writes and reservations fail (ENOSPC) once this process has written or reserved `amount` MiB.
        case full = "disk-full"
        /// Every call from number `amount` on fails (EIO), except `space` and `map`.
        case error = "disk-error"
        /// Sync or durable write number `amount` fails (EIO), once.
        case syncFailure = "sync-failure"
        /// The file `disk-control` in the data folder selects the fault: `stall` (writes and syncs block), `full`
        /// (writes fail with ENOSPC) or `low` (nothing fails, but no space is free).
        case control = "disk-control"

        var standardAmount: UInt64 {
            switch self {
            case .powerLoss, .control: 0
            case .stall: 500
            case .slow: 5
            case .full: 64
            case .error: 1000
            case .syncFailure: 100
            }
        }
    }

    /// The kind of fault.
    public let kind: Kind
    /// The fault's parameter, in the unit that its kind states.
    public let amount: UInt64

    /// The largest amount that is parsed; a larger one is taken for a typing error.
    public static let amountMax: UInt64 = 1_000_000_000

    /// Creates a fault. A nil `amount` selects the kind's default.
    public init(_ kind: Kind, amount: UInt64? = nil) {
        self.kind = kind
        self.amount = amount ?? kind.standardAmount
    }

    /// Parses `kind` or `kind=amount`, with an amount from 1 to ``DiskFault/amountMax``. Returns nil for other text.
    ///
    /// `power-loss` and `disk-control` take no amount.
    public init?(parsing text: String) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard let kind = Kind(rawValue: String(parts[0])) else { return nil }
        guard parts.count == 2 else {
            self.init(kind)
            return
        }
        guard kind != .powerLoss, kind != .control, let amount = UInt64(parts[1]), amount >= 1, amount <= Self.amountMax
        else {
            return nil
        }
        self.init(kind, amount: amount)
    }

    /// The fault as it is written on the command line.
    public var description: String { amount == 0 ? kind.rawValue : "\(kind.rawValue)=\(amount)" }

    /// Returns a file system that injects this fault.
    /// - Parameters:
    ///   - base: the file system that does the I/O.
    ///   - folder: holds the control file, or the files without a durable name. It must be on the data's device.
    ///   - seed: seeds the random choices.
    public func wrap(_ base: any FileSystem, folder: String, seed: UInt64) -> any FileSystem {
        kind == .powerLoss
            ? PowerLossFileSystem(base, folder: folder)
            : FaultyFileSystem(base, FaultClock(self, folder: folder, seed: seed))
    }
}
