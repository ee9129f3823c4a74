// HTTP/1.1 on the gRPC port, where etcd's clients expect the JSON gateway. The connection has the HTTP port's handlers
// and limits, and none of its routes.
package import EtcdFrontEnd
package import FrontEndKit
import HummingbirdCore
package import Logging
package import NIOCore
import NIOHTTP1
import NIOHTTPTypesHTTP1

/// Serves the connections of the gRPC port that begin with an HTTP method.
package struct SharedPortHTTP: SharedPortProtocol {
    private let etcd: EtcdService
    private let logger: Logger

    package init(etcd: EtcdService, logger: Logger) {
        self.etcd = etcd
        self.logger = logger
    }

    package func claims(firstByte: UInt8) -> Bool { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(firstByte) }

    package func serve(_ connection: AcceptedConnection, on channel: any Channel, executor: EventLoopExecutor) throws {
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        var limits: NIOHTTPDecoderLimitConfiguration = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = HTTPConnectionHandler.headFieldBytesMax
        limits.maxHeaderListSize = HTTPConnectionHandler.headBytesMax
        limits.maxHeaderFieldCount = HTTPConnectionHandler.headFieldsMax
        let handlers: [any ChannelHandler] = [
            WriteCoalescer(), HTTPResponseEncoder(),
            ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits)),
            HTTPConnectionHandler(connection: connection), HTTP1ToHTTPServerCodec(secure: false),
            HTTPConnectionStateHandler(idleTimeout: .seconds(HTTPServer.idleSecondsMax), logger: logger),
            GatewayHandler(etcd, connection: connection, isLast: true),
        ]
        try channel.pipeline.syncOperations.addHandlers(handlers)
    }
}
