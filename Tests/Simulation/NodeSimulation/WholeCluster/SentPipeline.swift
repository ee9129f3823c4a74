// The writes of one pipeline, their answers, and the oracle that judges them. Nearly every write has a key of its own,
// so the key's revision in the healed cluster tells whether and when the write took effect, whatever its answer was.
import Cluster
import KeyValue

final class SentPipeline {
    private struct Write {
        let kind: String
        let hasOwnKey: Bool
        var answer: SimulatedConnection.Answer?

        /// Why the write was refused, if its answer says that it changed nothing.
        var refusal: String? {
            switch answer {
            case .failed(.unknown), .failed(.storage): nil
            case .failed(let error): "\(error)"
            case .keyspace(let answer): if case .refused(let refusal) = answer.outcome { "\(refusal)" } else { nil }
            case .number, .value, nil: nil
            }
        }
    }

    /// What each write stores under its own key.
    static let value: [UInt8] = [1]

    private let number: Int
    private let serverName: String
    private var writes: [Write]
    private var answeredCount: Int = 0
    private var wrongRead: [UInt8]?

    init(number: Int, at serverName: String, writes: [(kind: String, hasOwnKey: Bool)]) {
        (self.number, self.serverName) = (number, serverName)
        self.writes = writes.map { Write(kind: $0.kind, hasOwnKey: $0.hasOwnKey) }
    }

    var isAnswered: Bool { answeredCount == writes.count }
    var isAcknowledged: Bool { writes.allSatisfy { $0.answer?.revision != nil } }
    var keys: [[UInt8]] { writes.indices.filter { writes[$0].hasOwnKey }.map(key) }
    var acknowledgedKeys: [[UInt8]] {
        writes.indices.filter { writes[$0].hasOwnKey && writes[$0].answer?.revision != nil }.map(key)
    }

    func key(_ place: Int) -> [UInt8] { Array("pipe/\(number)/\(place)".utf8) }

    func note(_ answer: SimulatedConnection.Answer, to place: Int) {
        writes[place].answer = answer
        answeredCount += 1
    }

    func noteWrongRead(of key: [UInt8]) { wrongRead = key }

    /// - Parameter revisions: of each key that the healed cluster has.
    func judge(by revisions: [[UInt8]: UInt64], in story: ClusterStory) {
        let effects = writes.indices.map { writes[$0].hasOwnKey ? revisions[key($0)] : writes[$0].answer?.revision }
        func fail(_ promise: String, _ what: String) {
            let fates = zip(writes, effects).map { "\($0.kind) \($1.map(String.init) ?? "-")" }
            story.fail(promise, "pipeline \(number) at \(serverName): \(what); revisions: \(fates)")
        }
        for (place, write) in writes.enumerated() {
            if let revision = write.answer?.revision, effects[place] != revision {
                fail("an acknowledged write is there, once", "write \(place) was told revision \(revision)")
            }
            guard let refusal = write.refusal else { continue }
            if effects[place] != nil { fail("a refused write changes nothing", "write \(place) got \"\(refusal)\"") }
            if case .failed(let error) = write.answer, error.isLackOfRoom,
                effects.dropFirst(place + 1).contains(where: { $0 != nil })
            {
                fail("no write of a pipeline runs behind one that found no room", "write \(place) got \"\(refusal)\"")
            }
        }
        let applied = effects.compactMap(\.self)
        if zip(applied, applied.dropFirst()).contains(where: { $0 >= $1 }) {
            fail("a pipeline's writes take effect in order", "a write has overtaken another")
        }
        if let wrongRead {
            fail("a connection reads its own writes", "\(String(decoding: wrongRead, as: UTF8.self)) was wrong")
        }
    }
}
