// Writes the engine's diagnostics to the log, rate-limited per kind, so that a repeating problem can't fill the log or
// the disk. The next line of a kind reports how many were suppressed.
import Base
import Cluster
import FrontEndKit
import Logging
import Synchronization
package import Telemetry

/// The rate limit between ``Diagnostics`` and the node's logger.
final class DiagnosticsLog: Sendable {
    private let logger: Logger
    private let clock: @Sendable () -> UInt64
    private let windows = Mutex<[Diagnostics.Kind: LineWindow]>([:])

    init(logger: Logger, clock: @escaping @Sendable () -> UInt64 = MonotonicClock.now) {
        self.logger = logger
        self.clock = clock
    }

    /// A `Diagnostics` that writes to this log.
    var diagnostics: Diagnostics {
        Diagnostics { [self] kind, message in
            guard let leftOut = admit(kind) else { return }
            var metadata: Logger.Metadata = ["kind": "\(kind.rawValue)"]
            if leftOut > 0 { metadata["leftOut"] = "\(leftOut)" }
            logger.log(level: kind.level, "\(message())", metadata: metadata)
        }
    }

    private func admit(_ kind: Diagnostics.Kind) -> UInt64? {
        // Each of these lines is the only trace of its records, and no removal repeats.
        if kind == .recordsRemoved { return 0 }
        let now = clock()
        return windows.withLock { $0[kind, default: LineWindow()].admit(now: now) }
    }
}

extension Diagnostics.Kind {
    fileprivate var level: Logger.Level {
        switch severity {
        case .notice: .notice
        case .warning: .warning
        case .error: .error
        }
    }
}

extension Diagnostics {
    /// One counter of each kind, in the Prometheus text format.
    package func write(to text: inout PrometheusText) {
        text.family("strata_diagnostics_total", .counter, "Background events that belong to no request, by kind.")
        for kind in Kind.allCases {
            text.sample("strata_diagnostics_total", [("kind", kind.rawValue)], Double(total(of: kind)))
        }
    }
}
