// The options for exporting live metrics. Export is off by default.
import ArgumentParser
import Foundation
package import LoadCore

package struct LiveOptions: ParsableArguments {
    @Option(help: "Serve the run's live figures to Prometheus at this address, host:port.")
    var metricsListen: String?

    @Option(help: "Send the live figures to this Prometheus each second: the URL of its remote write, …/api/v1/write.")
    var remoteWrite: String?

    @Option(help: "Send the live figures, and the results at the end, to the Pushgateway at this URL.")
    var pushGateway: String?

    package init() {}

    /// Nil when none was given.
    package func address() throws(LoadGenError) -> SocketAddress? {
        guard let metricsListen else { return nil }
        return try SocketAddress(parsing: metricsListen)
    }

    package func check() throws(LoadGenError) {
        _ = try address()
        for (name, text) in [("remote-write", remoteWrite), ("push-gateway", pushGateway)] {
            guard let text else { continue }
            guard let url = URL(string: text), ["http", "https"].contains(url.scheme), url.host?.isEmpty == false else {
                throw .usage("--\(name) needs a URL such as http://127.0.0.1:9090, not '\(text)'")
            }
        }
    }
}
