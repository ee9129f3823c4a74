// The members of the cluster over HTTP:
//
//   GET     /cluster                                   who they are, and who leads what
//   POST    /cluster/members        {"name","role"?}   adds a node that waits with --join, or changes a member's role
//   DELETE  /cluster/members/NAME[?force=true]         removes a member; without force, only if that destroys nothing
//   POST    /cluster/transfer       {"to","group"?}    sends leadership to a member
//   POST    /cluster/throttle       {"bytesPerSecond"} sets the rate of moves; DELETE restores the default
//
// Any node answers. A change of members returns once the desired membership is stored; the groups reconcile later.
import Cluster
import Foundation
import FrontEndKit
import HTTPTypes
import Hummingbird
import NIOCore
import Raft
import ServerConfig

extension Member {
    /// Whether other nodes can connect to the member's address.
    fileprivate var isDialable: Bool { (try? ListenAddress(exactly: address))?.isDialable == true }
}

extension HTTPRoutes {
    /// Answers `GET /cluster`.
    func overview(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let cluster = try cluster.admit(.describeCluster, from: context.caller, rates: .paid)
        let overview = try await cluster.overview()
        // Skip silent members: asking them would only delay the answer.
        let heard = overview.membership.members.map(\.member).filter { overview.heard.contains($0.id) }
        let reports = await cluster.reports(from: heard)
        return try document(ClusterDocument(overview, reports: reports, applicants: cluster.applicants))
    }

    func declareMember(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let body = try await HTTPBody(
            of: request, context, known: ["name", "role"], example: #"{"name":"node4","role":"voter"}"#)
        _ = try await admitAfterBody(context)
        let member = MemberRequest(name: try body.required("name"), role: try body.word("role"))
        return try await perform(.declareMember(member.name), context, detail: member.role ?? "voter") { cluster in
            try await declare(member, cluster)
        }
    }

    func removeMember(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let force = ["": false, "force=false": false, "force=true": true]
        guard let isForced = force[request.uri.query ?? ""] else {
            throw HTTPProblem.badRequest("this request takes no query but force=true")
        }
        try await HTTPBody.refuseInput(of: request, context, beside: QueryParameters(request.uri.query))
        let name = try context.parameters.require("name")
        return try await perform(.removeMember(name), context, detail: isForced ? "forced" : "") { cluster in
            let risk = try await cluster.risk(ofRemoving: name)
            if let harm = risk?.harm, !isForced {
                throw HTTPProblem(
                    status: .conflict,
                    message: "nothing was changed: \(harm); bring the replicas back first, or give that data up "
                        + "with --force (over HTTP, ?force=true)")
            }
            // The permission may have been revoked while the members were asked.
            _ = try self.cluster.admit(.removeMember(name), from: context.caller, rates: .paid)
            return try await change(.remove(name: name), cluster, warning: risk?.warning)
        }
    }

    func transferLeadership(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let body = try await HTTPBody(
            of: request, context, known: ["to", "group"], example: #"{"to":"node2","group":"keyvalue"}"#)
        let cluster = try await admitAfterBody(context)
        let target = try body.required("to")
        let group = try body.word("group").map { text in
            guard let group = GroupID(parsing: text) else {
                throw HTTPProblem.badRequest(
                    "'\(text)' is not a group; write controller, keyvalue or partition-16, or leave it out for all")
            }
            return group
        }
        let groups = group?.description ?? "all groups"
        let count = try await perform(.transferLeadership(to: target), context, detail: groups) { cluster in
            try await cluster.administration.call(.read) { $0.transfer(group: group, to: target, completion: $1) }.get()
        }
        let warning = count == 0 ? try await whyNothingMoves(of: group, to: target, cluster) : nil
        return try document(ChangeAnswer(success: true, transfers: count, warning: warning))
    }

    func throttleMoves(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let body = try await HTTPBody(
            of: request, context, known: ["bytesPerSecond"], example: #"{"bytesPerSecond":20000000}"#)
        _ = try await admitAfterBody(context)
        guard let rate = try body.number("bytesPerSecond", Int64.self) else { throw body.missing("bytesPerSecond") }
        guard rate > 0 else { throw HTTPProblem.badRequest("the rate of moves must be at least 1 byte a second") }
        try await perform(.throttleMoves, context, detail: "\(rate)") { try await $0.throttleMoves(to: UInt64(rate)) }
        return try document(ChangeAnswer(success: true))
    }

    func resetThrottle(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        guard request.uri.query == nil else { throw HTTPProblem.badRequest("this request takes no query") }
        try await HTTPBody.refuseInput(of: request, context, beside: QueryParameters(nil))
        try await perform(.throttleMoves, context, detail: "default") { try await $0.throttleMoves(to: nil) }
        return try document(ChangeAnswer(success: true))
    }

    /// The permission may have been revoked while the body arrived. Such a caller learns nothing about its fields.
    private func admitAfterBody(_ context: HTTPRequestContext) async throws -> any ClusterReports {
        try await perform(.manageCluster, context) { $0 }
    }

    /// The route table has counted the request against the rates.
    private func perform<Value>(
        _ operation: ServiceOperation, _ context: HTTPRequestContext, detail: String = "",
        _ body: (any ClusterReports) async throws -> Value
    ) async throws -> Value {
        try await cluster.perform(operation, from: context.caller, rates: .paid, audit: .detail(detail), body)
    }

    /// Explains why no transfer has started; nil if the target already leads all that it can.
    private func whyNothingMoves(
        of group: GroupID?, to name: String, _ cluster: any ClusterReports
    ) async throws -> String? {
        let overview = try await cluster.overview()
        guard let target = overview.membership.member(named: name)?.member.id else { return nil }
        let remote = await cluster.reports(from: []).values.flatMap(\.remoteGroups)
        for found in overview.groups + remote where group == nil || found.group == group {
            if found.configuration.voters.contains(target) {
                if found.leader == nil { return "\(found.group) has no leader at the moment; try again" }
            } else if group != nil {
                return "\(name) is not a voter of \(found.group) and can't lead it"
            }
        }
        return nil
    }

    private func declare(_ body: MemberRequest, _ cluster: any ClusterReports) async throws -> Response {
        guard let role = MemberRole(body.role ?? "voter") else {
            throw HTTPProblem.badRequest("'\(body.role ?? "")' is not a role; write voter or learner")
        }
        let overview = try await cluster.overview()
        if overview.membership.member(named: body.name) != nil {
            return try await change(.setRole(name: body.name, role), cluster)
        }
        guard let applicant = try await applicant(named: body.name, in: cluster) else {
            throw HTTPProblem(
                status: .conflict,
                message:
                    "\(body.name) has not asked to be added; start it with --join and --peers naming this node first")
        }
        if let hidden = overview.membership.members.map(\.member).first(where: { !$0.isDialable }) {
            throw HTTPProblem(
                status: .conflict,
                message: "\(hidden.name) listens on \(hidden.address), which \(body.name) can't dial; start "
                    + "\(hidden.name) with --advertise and the name or the address of its machine first")
        }
        return try await change(.add(applicant, role), cluster)
    }

    /// Waits up to two seconds for a node to ask to join, because it may have just started.
    private func applicant(named name: String, in cluster: any ClusterReports) async throws -> Member? {
        let deadline = ContinuousClock.now + .seconds(2)
        while true {
            if let applicant = cluster.applicants.first(where: { $0.name == name }) { return applicant }
            guard ContinuousClock.now < deadline else { return nil }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    private func change(
        _ command: MembershipCommand, _ cluster: any ClusterReports, warning: String? = nil
    ) async throws -> Response {
        let version = try await cluster.administration.call(.write) { $0.change(command, completion: $1) }.get()
        return try document(ChangeAnswer(success: true, version: version, warning: warning))
    }

    private func document(_ value: some Encodable) throws -> Response {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        return .json(.ok, ByteBuffer(bytes: try encoder.encode(value)))
    }
}
