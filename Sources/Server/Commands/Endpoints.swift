// The value of `--endpoint`: addresses of any listeners of any nodes.
import Foundation
import ServerConfig
import StrataClient
import UserInput

/// The addresses that a command may call.
struct Endpoints {
    /// Never empty.
    let addresses: [ListenAddress]
    /// Whether an address asks for TLS, as `https://` does.
    let asksForTLS: Bool

    /// The default of `--endpoint`: the variable STRATA_ENDPOINT, or else `address`.
    static func standard(
        _ address: String, environment: [String: String] = ProcessInfo.processInfo.environment
    ) -> String {
        guard let text = environment["STRATA_ENDPOINT"], !text.allSatisfy(\.isWhitespace) else { return address }
        return text
    }

    /// - Parameter lists: each has addresses with commas between them.
    init(_ lists: [String]) throws(CommandError) {
        var addresses: [ListenAddress] = []
        var asksForTLS = false
        for text in lists.flatMap({ TypedValue.list($0) }) {
            let endpoint = TypedValue.endpoint(text)
            let address = try ListenAddress(parsing: endpoint.address)
            guard address.port != 0 else {
                throw .usage("'\(text)' has no port to connect to; write host:port with the server's port")
            }
            addresses.append(address)
            if endpoint.isTLS == true { asksForTLS = true }
        }
        guard !addresses.isEmpty else {
            throw .usage("the address is empty; write host:port, for example 127.0.0.1:7001")
        }
        self.addresses = addresses
        self.asksForTLS = asksForTLS
    }

    /// The options of a client. An address can turn TLS on, but never off.
    func clientOptions(_ security: SecurityOptions) throws(CommandError) -> ClientOptions {
        var options = try security.clientOptions()
        guard asksForTLS, options.tls == nil else { return options }
        do throws(ClientError) {
            options.tls = try ClientTLS()
        } catch {
            throw .usage(error.description)
        }
        return options
    }
}
