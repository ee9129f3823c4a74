// The network checks of `Server doctor`: the node's ports are free, its peers' names resolve, and the clocks of running
// peers agree with this machine's.
import Foundation
import NIOCore
import NIOPosix
import ServerConfig
import StrataClient

struct NetworkChecks {
    /// The largest acceptable clock skew. Record timestamps, retention and sessions depend on the clocks.
    static let clockSecondsMax = 1.0
    private static let timeout = Duration.seconds(2)

    let configuration: ServerConfiguration
    /// TLS and credentials for the calls to peers.
    var options = ClientOptions()

    func run() async -> [DoctorFinding] {
        var findings: [DoctorFinding] = []
        let peerPort = configuration.peerPort
        let listeners: [(String, ListenAddress?)] = [
            ("--address", configuration.address), ("--http", configuration.http), ("--resp", configuration.resp),
            ("--peer-port", peerPort > 0 ? ListenAddress(host: configuration.address.host, port: peerPort) : nil),
        ]
        for (option, address) in listeners {
            if let address { findings.append(await port(address, option)) }
        }
        for peer in configuration.peers {
            findings.append(await name(of: peer))
            findings.append(await clock(of: peer))
        }
        return findings
    }

    /// Checks that a port is free by binding it briefly.
    private func port(_ address: ListenAddress, _ option: String) async -> DoctorFinding {
        do {
            let channel = try await ServerBootstrap(group: .singletonMultiThreadedEventLoopGroup)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .bind(host: address.host, port: address.port).get()
            try await channel.close()
            return DoctorFinding(check: "port \(address.port)", found: "\(address) is free", verdict: .good)
        } catch {
            return DoctorFinding(
                check: "port \(address.port)",
                found: address.unusable(by: "\(option)", because: error, option: option)
                    .description, verdict: .bad,
                remedy: "stop the process that uses the port (ss -ltnp), or give another \(option)")
        }
    }

    private func name(of peer: ListenAddress) async -> DoctorFinding {
        let resolved = await withCheckedContinuation { continuation in
            // The system's resolver blocks.
            DispatchQueue.global().async {
                continuation.resume(returning: try? SocketAddress.makeAddressResolvingHost(peer.host, port: peer.port))
            }
        }
        return DoctorFinding(
            check: "name of \(peer)", found: resolved?.ipAddress.map { "resolves to \($0)" } ?? "does not resolve",
            verdict: resolved == nil ? .bad : .good,
            remedy: resolved == nil ? "add \(peer.host) to the DNS or to /etc/hosts, or fix --peers" : nil)
    }

    private func clock(of peer: ListenAddress) async -> DoctorFinding {
        let check = "clock of \(peer)"
        let client: StrataClient
        do {
            client = try StrataClient(endpoints: ["\(peer)"], options: options)
        } catch {
            return DoctorFinding(check: check, found: "can't be read", verdict: .bad, remedy: "\(error)")
        }
        defer { Task.detached { await client.close() } }
        let before = Date()
        let details: NodeDetails
        do {
            details = try await client.describeNode(at: "\(peer)", within: Self.timeout)
        } catch let error as ClientError where error.isRefusal {
            let remedy = CommandError(error, endpoints: ["\(peer)"]).description
            return DoctorFinding(check: check, found: "can't be read", verdict: .poor, remedy: remedy)
        } catch {
            if options.tls == nil, await EndpointProbe.needsTLS(peer) {
                return DoctorFinding(
                    check: check, found: "can't be read", verdict: .poor, remedy: "\(CommandError.needsTLS(peer))")
            }
            return DoctorFinding(
                check: check, found: "no node answers there", verdict: .poor,
                remedy: "start that node and check again, or open the port between the machines")
        }
        let middle = before.timeIntervalSince1970 + Date().timeIntervalSince(before) / 2
        let offset = Double(details.timeMilliseconds) / 1000 - middle
        let isRight = abs(offset) <= Self.clockSecondsMax
        return DoctorFinding(
            check: check, found: String(format: "%+.3f s from this machine's", offset), verdict: isRight ? .good : .bad,
            remedy: isRight ? nil : "set both machines' clocks by NTP (timedatectl set-ntp true)")
    }
}
