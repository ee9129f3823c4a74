// HTTP/1.1 on the gRPC port, where etcd's clients expect the JSON gateway. The connection has the HTTP port's handlers
// and limits, and none of its routes.
package import EtcdFrontEnd
package import FrontEndKit
package import Logging
package import NIOCore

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
        try channel.pipeline.syncOperations.addHandlers(
            RequestDecoder.handlers(
                for: connection, gate: etcd.authenticator.connections, keys: nil, etcd: etcd, logger: logger))
    }
}
