// `GET /hash?group=kv[&index=N][&from=M]`: a hash of a group's replicated state, for comparing nodes. `group` is `kv`,
// `controller` or a partition's group as metrics name it (`partition-16`, or `16`). With `index`, the node waits until
// that entry is applied. A partition is hashed through that entry; the other groups are hashed as they are then, which
// may be further. `applied` in the answer is the index that was hashed.
import Base
import Broker
package import Cluster
import FrontEndKit
import HTTPTypes
import Hummingbird
import ServerConfig
import StrataNode

extension HTTPRoutes {
    func stateHash(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let hashes = try hashes.admit(.hashState, from: context.caller, rates: .paid)
        let parameters = try QueryParameters(request.uri.query, known: ["group", "index", "from"])
        let name = parameters.first("group").map { String(decoding: $0, as: UTF8.self) } ?? "kv"
        guard let group = Self.group(named: name) else {
            throw HTTPProblem.badRequest("'\(name)' is not a group; use kv, controller or partition-16")
        }
        let index = try parameters.number("index")
        let from = try parameters.number("from")
        // Hummingbird closes a connection whose input a route has watched, and does not tell the client.
        let found: GroupStateHash
        do {
            found = try await hash(request, group, index, from, by: hashes)
        } catch let error as RequestError {
            var problem = HTTPProblem(error)
            problem.headers[.connection] = "close"
            throw problem
        }
        var body = JSONText()
        body.write("group", group == .keyValue ? "kv" : "\(group)")
        body.write("applied", found.applied)
        body.write("hash", String.hex(found.hash, digits: 16))
        if group == .keyValue {
            body.write("sessions", String.hex(found.sessions, digits: 16))
            body.write("keys", found.keys)
        } else {
            body.write("first", found.first)
        }
        if let round = found.round {
            var goal = JSONText()
            goal.write("end", round.end)
            goal.write("tombstonesEnd", round.tombstonesEnd)
            body.write("round", object: goal)
        }
        var response = Response.json(.ok, body.finished())
        response.headers[.connection] = "close"
        return response
    }

    /// Computes the hash. Cancels the computation if the client disconnects or the request times out.
    private func hash(
        _ request: Request, _ group: GroupID, _ index: UInt64?, _ from: UInt64?,
        by hashes: ServiceHandle<any StateHashService>
    ) async throws -> GroupStateHash {
        let end = StreamEnd()
        defer { end.reach() }
        return try await request.body.consumeWithCancellationOnInboundClose { _ in
            try await withTaskCancellationHandler {
                try await hashes.call(.read, until: end) {
                    $0.stateHash(group: group, index: index, from: from, unless: { end.isReached }, completion: $1)
                }.get()
            } onCancel: {
                end.reach()
            }
        }
    }

    package static func group(named name: String) -> GroupID? {
        switch name {
        case "kv", "keyvalue": return .keyValue
        case "controller": return .controller
        default:
            let digits = name.hasPrefix("partition-") ? name.dropFirst("partition-".count) : name[...]
            guard let number = UInt64(digits), number >= GroupID.firstPartition.rawValue else { return nil }
            return GroupID(rawValue: number)
        }
    }
}
