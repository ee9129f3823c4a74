// An external cluster, discovered from the address of any listener and described by its members. This type only reads;
// `Footprint` tracks and removes the data that a run writes.
import Base
import Glibc
package import LabKit
package import LoadCore
package import StrataClient

package struct RunningCluster: Sendable {
    package struct Member: Sendable {
        /// host:port of its gRPC listener.
        package var grpc: String
        /// Nil when it has no such listener.
        package var resp: SocketAddress?
        package var details: NodeDetails
        /// All members of its cluster, whether they answered or not.
        fileprivate var clusterSize: Int
    }

    /// The members that answered.
    package let members: [Member]

    /// Timeout for querying one listener or member.
    private static let askSeconds = 1.5
    /// Reported for a value in which the members differ.
    private static let mixed = "mixed"
    private static let information: PeerRequest = .resp("INFO")

    /// Asks the addresses one after another until a cluster answers. Blocks the main thread.
    /// - Parameter endpoints: the addresses of gRPC, HTTP or RESP listeners of any members.
    package init(endpoints: [String]) throws(LoadGenError) {
        var problems: [String] = []
        for endpoint in endpoints {
            let address = try SocketAddress(parsing: endpoint)
            do throws(LoadGenError) {
                members = try Self.members(behind: address)
                return
            } catch .interrupted {
                throw .interrupted
            } catch .usage(let reason) {
                throw .usage(reason)
            } catch {
                problems.append("\(address): \(error)")
            }
        }
        if ClusterAccess.current.tls == nil { problems.append("a secured cluster needs --ca-file or --tls") }
        throw .cluster("no cluster answers; is a Server running there? " + problems.joined(separator: "; "))
    }

    /// Retries until all members answer and the keys have a leader. After `seconds`, it accepts any cluster that
    /// answers.
    package static func awaited(
        endpoints: [String], seconds: Double, say: (String) -> Void
    ) throws(LoadGenError) -> RunningCluster {
        let deadline = ContinuousClock.now + .seconds(seconds)
        var told = ""
        while ContinuousClock.now < deadline {
            var state = "no node answers"
            // Only the last attempt reports its error. Before that, even a host name may not resolve yet.
            if let cluster = try? RunningCluster(endpoints: endpoints) {
                let (count, size) = (cluster.members.count, cluster.members[0].clusterSize)
                if count == size, cluster.members.contains(where: \.details.leadsKeys) { return cluster }
                state = count == size ? "the keys have no leader" : "\(count) of \(size) nodes answer"
            }
            try Interruption.check()
            if exchange(&told, with: state) != state { say("waiting for the cluster: \(state)") }
            usleep(250_000)
        }
        return try RunningCluster(endpoints: endpoints)
    }

    private static func members(behind address: SocketAddress) throws(LoadGenError) -> [Member] {
        do throws(LoadGenError) {
            return try describe([address.description])
        } catch {
            if let others = grpcAddresses(behindHTTP: address) { return try describe(others) }
            guard let leader = try grpcAddress(behindRESP: address) else { throw error }
            var members = try describe([leader])
            // A single node that listens on 0.0.0.0 doesn't know its address. Use the one that reached it.
            if members.count == 1, members[0].resp == nil { members[0].resp = address }
            return members
        }
    }

    /// Asks an HTTP listener for the members' gRPC addresses; nil if no HTTP listener answers.
    private static func grpcAddresses(behindHTTP address: SocketAddress) -> [String]? {
        // A member that reports 0.0.0.0 or [::] is a single node, on the host that was asked.
        NodeProbe(address: address).members(seconds: askSeconds)?.members.map {
            address.replacingWildcard(in: $0.address)
        }
    }

    /// Asks a RESP listener for the leader's gRPC address; nil if no RESP listener answers.
    /// - Throws: `usage` if it asks for a password.
    private static func grpcAddress(behindRESP address: SocketAddress) throws(LoadGenError) -> String? {
        do throws(LoadGenError) {
            return leader(
                in: try RepeatedRequest.ask(address, information, seconds: askSeconds) { leader(in: $0) != nil })
        } catch {
            guard let refusal = error.description.firstMatch(of: /(?:NOAUTH|WRONGPASS).*/) else { return nil }
            throw .usage(
                "\(address) answers \(String(refusal.0).printable); give --user and --password-file (Redis's own user "
                    + "is called default)")
        }
    }

    /// Whether a server answers INFO there, and is not Strata.
    package static func isOtherRedis(at address: SocketAddress) -> Bool {
        let answer = try? RepeatedRequest.ask(address, information, seconds: askSeconds) { _ in true }
        return answer.map { !$0.contains("leader_address:") } ?? false
    }

    /// The gRPC address of the leader in an answer to INFO.
    package static func leader(in information: String) -> String? {
        let name = "leader_address:"
        let line = information.split(whereSeparator: \.isNewline).first { $0.hasPrefix(name) }
        return line.map { String($0.dropFirst(name.count)) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Asks any of the addresses who the members are, then each member about itself.
    private static func describe(_ addresses: [String]) throws(LoadGenError) -> [Member] {
        let timeout = Duration.seconds(askSeconds)
        let (advertised, found) = try Blocking.run { () -> ([String], [(String, NodeDetails)]) in
            var options = ClientOptions()
            options.requestTimeout = timeout
            options.attemptTimeout = timeout
            return try await withStrataClient(addresses, options: options) { client in
                let members = try await client.members()
                let answers: [(String, NodeDetails)] = await withTaskGroup(of: (String, NodeDetails)?.self) { group in
                    for member in members {
                        group.addTask {
                            (try? await client.describeNode(at: member, within: timeout)).map { (member, $0) }
                        }
                    }
                    return await group.reduce(into: []) { list, answer in if let answer { list.append(answer) } }
                }
                return (members, answers)
            }
        }
        guard !found.isEmpty else {
            throw .cluster(
                "none of its members answers at the advertised address (\(advertised.joined(separator: ", "))); "
                    + "run where these can be reached, or change the nodes' --advertise")
        }
        var members: [Member] = []
        for (address, details) in found.sorted(by: { $0.0 < $1.0 }) {
            var member = Member(grpc: address, details: details, clusterSize: advertised.count)
            if let resp = details.listeners["resp"] { member.resp = try SocketAddress(parsing: resp) }
            members.append(member)
        }
        return members
    }

    package var grpcEndpoints: [String] { members.map(\.grpc) }
    package var respEndpoints: [SocketAddress] { members.compactMap(\.resp) }

    /// The RESP address of the current key-value leader; nil if there is no leader or it has no RESP listener.
    package func keyLeader() throws(LoadGenError) -> SocketAddress? {
        try leadingMember()?.resp
    }

    /// The member that leads the keys now.
    package func leadingMember() throws(LoadGenError) -> Member? {
        // The cluster has answered before, so a busy moment gets a second chance.
        let members =
            if let found = try? Self.describe(grpcEndpoints) { found } else { try Self.describe(grpcEndpoints) }
        return members.first { $0.details.leadsKeys }
    }

    /// The values of the members' options.
    package var facts: ServerFacts {
        var labels = members[0].details.runtimeOptions
        for member in members.dropFirst() {
            labels.merge(member.details.runtimeOptions) { $0 == $1 ? $0 : Self.mixed }
        }
        return ServerFacts(labels)
    }

    package var build: ServerBuild {
        func common(_ values: [String]) -> String { Set(values).count == 1 ? values[0] : Self.mixed }
        return ServerBuild(
            version: common(members.map(\.details.version)), commit: common(members.map(\.details.commit)))
    }
}
