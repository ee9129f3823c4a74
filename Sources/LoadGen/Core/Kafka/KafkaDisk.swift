// Asks one broker for the space on its disks with DescribeLogDirs. Strata answers that call too, and so does Kafka
// from 3.3 on. The connection is kept between questions, because signing in is costly for the broker.
import KafkaProtocol
import Synchronization

package final class KafkaDisk: Sendable {
    private let address: SocketAddress
    private let access: ClusterAccess
    private let kept: Mutex<KafkaConnection?> = Mutex(nil)

    package init(at address: SocketAddress, access: ClusterAccess) {
        self.address = address
        self.access = access
    }

    deinit { kept.withLock { $0?.close() } }

    /// Returns the space of the broker's folder that has the least; nil if the broker does not report any.
    /// Only one call may run at a time.
    package func space() async throws -> (freeBytes: Int, totalBytes: Int)? {
        var request = DescribeLogDirsRequest()
        request.topics = []
        let folders = try await connection().ask(request).folders
        return folders.filter { $0.errorCode == .none && $0.usableBytes >= 0 && $0.totalBytes > 0 }
            .min { $0.usableBytes < $1.usableBytes }.map { (Int($0.usableBytes), Int($0.totalBytes)) }
    }

    private func connection() async throws -> KafkaConnection {
        if let open = kept.withLock({ $0 }), open.isOpen { return open }
        let new = try await KafkaConnection(to: address, access: access)
        kept.withLock { $0 = new }
        return new
    }
}
