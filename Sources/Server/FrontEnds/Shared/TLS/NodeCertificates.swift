// The certificates that a node uses now, and the service that reloads them when their files change. New connections get
// the new ones; open connections go on. Files that are wrong, or half replaced, must never displace good ones.
package import Foundation
package import Logging
import NIOPosix
package import NIOSSL
package import ServerConfig
import ServiceLifecycle
import Synchronization
package import Telemetry

/// A node's current TLS contexts.
package final class NodeCertificates: Sendable {
    /// The result of a check of the files.
    enum Reload: Equatable, Sendable {
        case unchanged
        case reloaded
        /// The files are not usable, for this reason. It is returned once for as long as it stays the same.
        case refused(String)
    }

    private struct State {
        var set: CertificateSet
        var reloads = 0
        var problem: String?
    }

    private let settings: TLSSettings
    private let state: Mutex<State>

    /// Reads and checks the files, which blocks.
    /// - Parameter node: the name that the certificate must have; nil for any.
    package init(_ settings: TLSSettings, node: String?, now: Date = Date()) throws(ServerError) {
        let set = try CertificateSet(CertificateFiles(settings), settings: settings, node: node, now: now)
        self.settings = settings
        state = Mutex(State(set: set))
    }

    package var mode: TLSMode { settings.mode }
    package var current: CertificateSet { state.withLock { $0.set } }

    /// The TLS context for connections to peers. It verifies the chain only: the caller must check the
    /// ``CertificateIdentity``.
    package func dialContext(alpn: [String]) -> NIOSSLContext { current.dialContext(alpn: alpn) }

    /// Reads the files again, which blocks. It compares contents, because times miss a link that was swapped.
    /// - Parameter host: the host that the node advertises to clients. If the old certificate names it, the new one
    ///   must too.
    func reload(host: String? = nil, now: Date = Date()) -> Reload {
        let old = current
        do throws(ServerError) {
            let files = try CertificateFiles(settings)
            guard files != old.files else {
                state.withLock { $0.problem = nil }
                return .unchanged
            }
            let set = try CertificateSet(files, settings: settings, node: old.node, now: now)
            if let host, old.covers(host: host), !set.covers(host: host) {
                throw .configuration(
                    "--tls-certificate \(settings.certificate) does not name \(host), the advertised host; add it "
                        + "to the alternative names, or restart with another --advertise")
            }
            state.withLock { $0 = State(set: set, reloads: $0.reloads + 1) }
            return .reloaded
        } catch {
            let problem = error.description
            return state.withLock { state in
                defer { state.problem = problem }
                return state.problem == problem ? .unchanged : .refused(problem)
            }
        }
    }

    package func write(to text: inout PrometheusText) {
        let state = state.withLock { $0 }
        text.family(
            "strata_tls_certificate_expiry_seconds", .gauge,
            "When the node's certificate, or an authority above it, expires; seconds since 1970.")
        text.sample("strata_tls_certificate_expiry_seconds", [], state.set.expiry.timeIntervalSince1970)
        text.family("strata_tls_reloads_total", .counter, "Times that the node loaded changed certificate files.")
        text.sample("strata_tls_reloads_total", [], Double(state.reloads))
        text.family(
            "strata_tls_reload_failed", .gauge,
            "1 while the certificate files are not usable and the old ones stay in use.")
        text.sample("strata_tls_reload_failed", [], state.problem == nil ? 0 : 1)
    }
}

/// Checks the certificate files once a second.
package struct CertificateReload: Service {
    package static let interval = Duration.seconds(1)

    package let certificates: NodeCertificates
    /// The host that the node tells its clients.
    package let host: String?
    package let logger: Logger

    package init(certificates: NodeCertificates, host: String?, logger: Logger) {
        self.host = host
        self.certificates = certificates
        self.logger = logger
    }

    package func run() async throws {
        // Its own thread: the shared pool would start one for each core.
        let thread = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        defer { thread.shutdownGracefully { _ in } }
        try? await cancelWhenGracefulShutdown {
            var wasExpired = false
            while true {
                try await Task.sleep(for: Self.interval)
                let reload = try await thread.runIfActive { certificates.reload(host: host) }
                let expiry = certificates.current.expiry
                switch reload {
                case .unchanged: break
                case .reloaded: logger.notice("the certificates were reloaded", metadata: ["expiry": "\(expiry)"])
                case .refused(let why): logger.warning("the old certificates stay in use", metadata: ["why": "\(why)"])
                }
                let isExpired = expiry < Date()
                if isExpired, !wasExpired { logger.error("the node's certificate has expired; replace its files") }
                wasExpired = isExpired
            }
        }
    }
}
