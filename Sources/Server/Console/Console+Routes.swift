// The console's paths; Docs/Internals/Internals.md lists them. For members and leaders the page uses `/cluster`, as the
// command line does. A route must never show or change more than the caller could through another front end.
import AccessControl
import Broker
import Cluster
import Foundation
import FrontEndKit
package import HTTPFrontEnd
import HTTPTypes
import Hummingbird
import NIOCore
import ServerRuntime

extension Console {
    /// All these routes count as `Status`, so that they stay out of the console's own request charts.
    package func addRoutes(to table: HTTPRouteTable) {
        let (status, monitor) = (table.operations.status, HTTPAccess.operation(.describeCluster))
        table.add("/", status, [([.get, .head], .page, { [page] _, _ in page.response })])
        table.add("/console/events", status, [([.get], monitor, streamEvents)])
        table.add(
            "/console/topics", status,
            [([.get], .authenticated, listTopics), ([.post], .someOf(.manage, .topic), createTopic)])
        table.add("/console/records", status, [([.get], .someOf(.read, .topic), listRecords)])
        table.add("/console/groups", status, [([.get], .authenticated, listGroups)])
        table.add("/console/keys", status, [([.get], .someOf(.read, .key), listKeys)])
        table.add("/console/reports", status, [([.get], monitor, listReports)])
        table.add("/console/report", status, [([.get], monitor, sendReport)])
    }

    /// A stream and its connection end together. That frees the stream's place even if the body never starts.
    private func streamEvents(_ request: Request, _ context: HTTPRequestContext) throws -> Response {
        let (caller, channel, streams) = (context.caller, context.channel, streams)
        guard let stream = streams.open(close: { channel.close(promise: nil) }) else {
            throw RequestError.unavailable(
                "the node is stopping, or already serves \(ConsoleStreams.streamsMax) consoles; "
                    + "close one or use another node")
        }
        channel.closeFuture.whenComplete { _ in streams.end(stream.id) }
        let body = ResponseBody { writer in
            defer { streams.end(stream.id) }
            for await event in stream.events {
                guard caller.allows(.read, .cluster) else { break }
                caller.count(bytes: event.readableBytes)
                try await writer.write(event)
            }
            try await writer.finish(nil)
        }
        return .console("text/event-stream", body)
    }

    private func listTopics(_ request: Request, _ context: HTTPRequestContext) throws -> Response {
        let detailed = try query(request, known: ["topic"]).first("topic").map { String(decoding: $0, as: UTF8.self) }
        let grants = context.caller.grants
        let gate = try admission.admit(.describeTopics([]), from: context.caller, rates: .paid)
        return try answer(topics(of: gate, detailed: detailed) { grants.allowsAnyAction(on: .topic($0)) })
    }

    private func createTopic(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let body = try await HTTPBody(
            of: request, context, known: ["name", "partitions", "replicas"],
            example: #"{"name":"orders","partitions":3}"#)
        let topic = try NewTopic(
            name: body.required("name"), partitions: body.number("partitions", UInt32.self) ?? 1,
            replicationFactor: body.number("replicas", UInt32.self) ?? 0)
        try await admission.perform(.createTopic(topic.name), from: context.caller, rates: .paid) { gate in
            let broker = gate.handle { $0.broker }
            try await broker.call(.write) { $0.createTopic(topic, ifNotExists: false, completion: $1) }.get()
            await broker.awaitLeaders(of: [topic.name], for: .milliseconds(Self.waitMillisecondsMax)) { $0 }
        }
        return try answer(ChangeAnswer(success: true))
    }

    private func listRecords(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let parameters = try query(request, known: ["topic", "partition"])
        guard let name = parameters.first("topic").map({ String(decoding: $0, as: UTF8.self) }) else {
            throw HTTPProblem.badRequest("'topic' is missing; ask for /console/records?topic=orders")
        }
        let listing = try await admission.perform(.previewRecords(name), from: context.caller, rates: .paid) { gate in
            try await newestRecords(of: name, in: partitions(of: name, parameters, in: gate), from: gate)
        }
        return .console("application/json", .init(byteBuffer: listing.json))
    }

    /// The partitions that a listing of records asks for.
    private func partitions(of name: String, _ parameters: QueryParameters, in gate: ServiceGate) throws
        -> [PartitionDescription]
    {
        let topics = try gate.running.get().broker.describe().topics
        guard let topic = topics.first(where: { $0.name == name && !$0.isInternal })
        else { throw HTTPProblem(status: .notFound, message: "there is no such topic; /console/topics lists them") }
        var partitions = topic.partitions
        if let text = parameters.first("partition") {
            let number = UInt32(String(decoding: text, as: UTF8.self))
            partitions.removeAll { $0.partition != number }
            guard !partitions.isEmpty else {
                throw HTTPProblem.badRequest("'partition' must be a number from 0 to \(topic.partitions.count - 1)")
            }
        }
        return partitions
    }

    private func listGroups(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        try await admission.perform(.listGroups, from: context.caller, rates: .paid) { gate in
            try await answer(groups(of: gate, visibleWith: context.caller.grants))
        }
    }

    private func listKeys(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let parameters = try query(request, known: ["prefix", "from"])
        let prefix = parameters.first("prefix") ?? []
        guard let start = Base64.decoded(parameters.first("from") ?? []) else {
            throw HTTPProblem.badRequest("'from' is not base64; give the field 'next' of the previous page")
        }
        let gate = try admission.admit(.previewKeys(prefix: prefix), from: context.caller, rates: .paid)
        guard let store = try gate.running.get().store else {
            throw RequestError.unavailable("keyvalue is out of service on this node; its status says why")
        }
        let grants = context.caller.grants
        let json = try await readDisk { try KeyListing(of: store, prefix: prefix, start: start, grants: grants).json }
        return .console("application/json", .init(byteBuffer: json))
    }

    private func listReports(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let names = try await readDisk { [reports] in try reports?.names() ?? [] }
        return try answer(["reports": names])
    }

    private func sendReport(_ request: Request, _ context: HTTPRequestContext) async throws -> Response {
        let name = String(decoding: try query(request, known: ["name"]).first("name") ?? [], as: UTF8.self)
        let content = try await readDisk { [reports] in try reports?.read(name) }
        guard let content else {
            throw HTTPProblem(status: .notFound, message: "there is no such report; /console/reports lists them")
        }
        return .console("text/html", .init(byteBuffer: ByteBuffer(bytes: content)), policy: ReportFolder.policy)
    }

    private func query(_ request: Request, known: [String]) throws -> QueryParameters {
        try QueryParameters(request.uri.query, known: known)
    }

    private func answer(_ value: some Encodable) throws -> Response {
        .console("application/json", .init(byteBuffer: try Self.json(value)))
    }
}
