// What single APIs need from their connection beyond a handler: Produce may be larger than other requests, Fetches
// share the node's budget for answers, and a transaction with offsets is watched (see ``OffsetsWatch``).
import Base
import FrontEndKit
import KafkaProtocol
import NIOCore
import Synchronization

/// Follows the requests of one connection, on its event loop.
final class APIRules {
    private let session: KafkaSession
    private var offsets: OffsetsWatch = OffsetsWatch()

    init(_ session: KafkaSession) { self.session = session }

    /// - Parameter key: the request's API; nil if that has not arrived yet.
    func requestBytesMax(key: Int16?) -> Int {
        key == nil || key == KafkaAPIKey.produce.rawValue ? KafkaLimits.produceBytesMax : KafkaLimits.requestBytesMax
    }

    func noteStart(of key: KafkaAPIKey, on connection: KafkaConnection) {
        switch key {
        case .fetch: session.server.fetches.add(1, ordering: .relaxed)
        case .addOffsetsToTxn: watchOffsets(on: connection)
        case .endTxn, .initProducerID: stopWatching()
        default: break
        }
    }

    func noteAnswer(of entry: KafkaServer.Entry, bytes: Int) {
        guard entry.api.key == .fetch else { return }
        session.server.fetches.subtract(1, ordering: .relaxed)
        entry.metrics.count(received: 0, sent: bytes)
    }

    func stopWatching() { offsets.stop() }

    private func watchOffsets(on connection: KafkaConnection) {
        guard let loop = connection.flow.context?.eventLoop else { return }
        let check = NIOLoopBound({ self.checkOffsets(on: connection) }, eventLoop: loop)
        offsets.schedule(on: loop) { check.value() }
    }

    private func checkOffsets(on connection: KafkaConnection) {
        let (server, now) = (session.server, MonotonicClock.now())
        let producer = offsets.hasSeenEnd ? nil : session.librdkafkaProducer
        let isNew = producer.map { !server.wokenProducers.contains($0, now: now) } ?? false
        guard offsets.check(mayHaveLostCoordinator: isNew || server.services.isAnyMemberAway) else {
            return watchOffsets(on: connection)
        }
        if let producer { server.wokenProducers.insert(producer, now: now) }
        connection.finish(because: "its producer may be stuck waiting for a group coordinator that it has lost")
        connection.flow.proceed()
    }
}
