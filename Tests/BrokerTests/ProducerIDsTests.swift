// Producer IDs are allocated in blocks of 1,000. Many requests may wait for one block, and no ID is given out twice.
import Cluster
import SuiteTraits
import Synchronization
import Testing

@testable import Broker

@Suite(.shared) struct ProducerIDsTests {
    /// A controller that answers when it is told to.
    private final class Controller: Sendable {
        typealias Answer = @Sendable (Result<UInt64, RequestError>) -> Void
        let asked = Mutex<[Answer]>([])
        let given = Mutex<[Result<ProducerIdentity, RequestError>]>([])

        func answer(_ result: Result<UInt64, RequestError>) {
            let answers = asked.withLock { asked in
                defer { asked = [] }
                return asked
            }
            for answer in answers { answer(result) }
        }

        var ids: [Int64] { given.withLock { $0.compactMap { try? $0.get().id } } }
    }

    private static func ids(from controller: Controller) -> ProducerIDs {
        ProducerIDs { count, answer in
            #expect(count == ProducerIDs.blockCount)
            controller.asked.withLock { $0.append(answer) }
        }
    }

    @Test func aBlockServesThoseWhoWaitAndTheNext() {
        let controller = Controller()
        let ids = Self.ids(from: controller)
        for _ in 0..<1500 { ids.next { result in controller.given.withLock { $0.append(result) } } }
        #expect(controller.asked.withLock { $0.count } == 1, "one question, however many wait")
        controller.answer(.success(1))
        #expect(controller.ids == Array(1...1000))
        controller.answer(.success(5001))
        #expect(controller.ids == Array(1...1000) + Array(5001...5500))
        ids.next { result in controller.given.withLock { $0.append(result) } }
        #expect(controller.ids.last == 5501 && controller.asked.withLock { $0.isEmpty })
    }

    @Test func aFailureIsToldAndTheNextAsksAgain() {
        let controller = Controller()
        let ids = Self.ids(from: controller)
        ids.next { result in controller.given.withLock { $0.append(result) } }
        controller.answer(.failure(.unavailable("no controller")))
        #expect(controller.given.withLock { $0 } == [.failure(.unavailable("no controller"))])
        ids.next { result in controller.given.withLock { $0.append(result) } }
        controller.answer(.success(7))
        #expect(controller.ids == [7])
    }

    @Test func tooManyAreRefused() {
        let controller = Controller()
        let ids = Self.ids(from: controller)
        for _ in 0...ProducerIDs.waitersMax { ids.next { result in controller.given.withLock { $0.append(result) } } }
        #expect(controller.given.withLock { $0.count } == 1)
        controller.answer(.failure(.unavailable("no controller")))
        #expect(controller.given.withLock { $0.count } == ProducerIDs.waitersMax + 1)
    }
}
