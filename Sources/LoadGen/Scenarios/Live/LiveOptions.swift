// The options for exporting live metrics. Export is off by default.
import ArgumentParser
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

    /// The URLs of the receivers that were given.
    func urls() throws(LoadGenError) -> (remoteWrite: ReceiverURL?, pushGateway: ReceiverURL?) {
        (try ReceiverURL(remoteWrite, of: "--remote-write"), try ReceiverURL(pushGateway, of: "--push-gateway"))
    }

    package func check() throws(LoadGenError) {
        _ = try address()
        _ = try urls()
    }
}
