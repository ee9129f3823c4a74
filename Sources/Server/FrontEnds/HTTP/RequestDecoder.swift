// NIO's decoder expects another protocol after a request with `Upgrade`, and after CONNECT: it stops parsing and keeps
// all further input. This server never changes the protocol (RFC 9110 §7.8), so a new decoder goes on in its place.
// The new decoder must begin exactly between two requests, and unparsed input must never grow without a limit.
import EtcdFrontEnd
import FrontEndKit
import HummingbirdCore
import Logging
import NIOCore
import NIOHTTP1
import NIOHTTPTypesHTTP1

/// Decodes the HTTP/1 requests of one connection.
struct RequestDecoder: ByteToMessageDecoder {
    typealias InboundOut = HTTPServerRequestPart

    /// What to do with the input that follows a request.
    enum NextStep {
        case proceed, restart, discard

        /// It is `proceed` only if NIO's decoder is sure to go on.
        init(after head: HTTPRequestHead) {
            if head.method == .CONNECT {
                self = .discard
            } else if head.headers.contains(name: "Upgrade"),
                (head.headers["Connection"] + head.headers["Proxy-Connection"]).contains(where: Self.namesUpgrade)
            {
                self = head.isKeepAlive ? .restart : .discard
            } else {
                self = .proceed
            }
        }

        private static func namesUpgrade(_ options: String) -> Bool {
            options.lowercased().utf8.firstRange(of: "upgrade".utf8) != nil
        }
    }

    /// The next handler, which sees where each request ends.
    private let connection: HTTPConnectionHandler
    private var decoder: HTTPRequestDecoder = RequestDecoder.makeDecoder()

    private init(before connection: HTTPConnectionHandler) { self.connection = connection }

    /// The handlers between the bytes of a connection and Hummingbird's task.
    static func handlers(
        for accepted: AcceptedConnection, gate: ConnectionGate, keys: DirectKeyRoutes?, etcd: EtcdService?,
        logger: Logger
    ) -> [any ChannelHandler] {
        let connection = HTTPConnectionHandler(connection: accepted, gate: gate)
        return [
            WriteCoalescer(), HTTPResponseEncoder(), ByteToMessageHandler(RequestDecoder(before: connection)),
            connection, HTTP1ToHTTPServerCodec(secure: false),
            HTTPConnectionStateHandler(idleTimeout: .seconds(HTTPServer.idleSecondsMax), logger: logger),
            // Behind Hummingbird's own handler, which must see every request to time out and to stop connections.
            RouteDispatcher(connection.flow, keys: keys, gateway: etcd.map { GatewayRoutes($0, connection: accepted) }),
        ]
    }

    private static func makeDecoder() -> HTTPRequestDecoder {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = HTTPConnectionHandler.headFieldBytesMax
        limits.maxHeaderListSize = HTTPConnectionHandler.headBytesMax
        limits.maxHeaderFieldCount = HTTPConnectionHandler.headFieldsMax
        return HTTPRequestDecoder(limitConfiguration: limits)
    }

    func decoderAdded(context: ChannelHandlerContext) { decoder.decoderAdded(context: context) }

    func decoderRemoved(context: ChannelHandlerContext) { decoder.decoderRemoved(context: context) }

    mutating func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
        let state = try decoder.decode(context: context, buffer: &buffer)
        switch connection.nextDecoderStep() {
        case .proceed:
            // NIO's limits do not count the blanks of a head, but it keeps them.
            guard buffer.readableBytes <= HTTPConnectionHandler.headBytesMax else {
                throw HTTPParserError.headerOverflow
            }
            return state
        case .restart:
            // This throws if the decoder has not stopped, and is inside the next request.
            _ = try decoder.decodeLast(context: context, buffer: &buffer, seenEOF: true)
            decoder.decoderRemoved(context: context)
            decoder = Self.makeDecoder()
            decoder.decoderAdded(context: context)
            return .continue
        case .discard:
            _ = try decoder.decodeLast(context: context, buffer: &buffer, seenEOF: true)
            buffer.moveReaderIndex(to: buffer.writerIndex)
            return .needMoreData
        }
    }

    mutating func decodeLast(
        context: ChannelHandlerContext, buffer: inout ByteBuffer, seenEOF: Bool
    ) throws -> DecodingState {
        while buffer.readableBytes > 0, try decode(context: context, buffer: &buffer) == .continue {}
        return try decoder.decodeLast(context: context, buffer: &buffer, seenEOF: seenEOF)
    }
}
