// Translates the requests of the services Lock and Election, and HashKV, into their steps.
import Base
import GRPCCore
import KeyValue
import ServerConfig

extension EtcdMethod {
    /// Takes a call's first step.
    typealias Procedure = (CallSteps) -> Void

    /// Decodes and checks a request; nil for a method without steps.
    func procedure(for message: [UInt8], service: EtcdService) throws(RPCError) -> Procedure? {
        if self == .campaign || self == .proclaim, message.count > service.settings.writeBytesMax {
            throw EtcdError.requestTooLarge
        }
        let fields = RequestFields(message)
        switch self {
        case .lock: return try QueueRequest(fields).lock
        case .campaign: return try QueueRequest(fields).campaign
        case .unlock:
            let key = try QueueRequest(fields).name
            guard !key.isEmpty else { throw EtcdError.emptyQueueKey }
            return { steps in steps.perform(.only(.delete(.key(key)))) { steps.answer(revision: $0.revision) } }
        case .leader:
            let name = try QueueRequest(fields).name
            return { KeyQueue(name: name, steps: $0).answerWithFirst() }
        case .observe:
            let name = try QueueRequest(fields).name
            return { KeyQueue(name: name, steps: $0).observe() }
        case .proclaim: return try TermRequest(fields).proclaim
        case .resign: return try TermRequest(fields).resign
        case .hashKV:
            let revision = UInt64(max(try Self.numbers(in: fields).first, 0))
            return { KeysHash(steps: $0, node: service.node, pageBytesMax: service.pageBytesMax).start(at: revision) }
        default: return nil
        }
    }
}

/// A `CampaignRequest`. `LockRequest`, `UnlockRequest` and `LeaderRequest` have its first fields.
private struct QueueRequest {
    private(set) var name: [UInt8] = []
    private var lease: Int64 = 0
    private var value: [UInt8] = []

    init(_ message: RequestFields) throws(RPCError) {
        var fields = message
        while let field = try fields.nextField() {
            switch field {
            case 1: name = try fields.bytes()
            case 2: lease = try fields.integer()
            case 3: value = try fields.bytes()
            default: break
            }
        }
    }

    func lock(_ steps: CallSteps) {
        KeyQueue(name: name, steps: steps).join(lease: lease, value: [], expired: EtcdError.lockExpired) {
            own, revision in
            steps.answer(revision: revision) { $0.write(2, bytes: own.key) }
        }
    }

    func campaign(_ steps: CallSteps) {
        let queue = KeyQueue(name: name, steps: steps)
        queue.join(lease: lease, value: value, expired: EtcdError.campaignExpired) { [name] own, revision in
            steps.answer(revision: revision) { response in
                response.write(2) { leader in
                    leader.write(1, bytes: name)
                    leader.write(2, bytes: own.key)
                    leader.write(3, number: own.createRevision)
                    leader.write(4, integer: own.lease)
                }
            }
        }
    }
}

/// A `ProclaimRequest`, or a `ResignRequest`, which lacks the value.
private struct TermRequest {
    private var key: [UInt8] = []
    private var created: Int64 = 0
    private var lease: Int64 = 0
    private var value: [UInt8] = []

    init(_ message: RequestFields) throws(RPCError) {
        var fields = message
        var leader: RequestFields?
        while let field = try fields.nextField() {
            if field == 1 { leader = try fields.message() }
            if field == 2 { value = try fields.bytes() }
        }
        guard var leader else { throw EtcdError.missingLeaderKey }
        while let field = try leader.nextField() {
            switch field {
            case 2: key = try leader.bytes()
            case 3: created = try leader.integer()
            case 4: lease = try leader.integer()
            default: break
            }
        }
        guard !key.isEmpty else { throw EtcdError.emptyQueueKey }
    }

    /// A negative revision becomes one that no key has.
    private func duringTerm(_ step: TransactionStep) -> KeyspaceRequest {
        let isSameKey = KeyComparison(.key(key), .equal, .createRevision(UInt64(bitPattern: created)))
        return .transaction(KeyTransaction(if: [isSameKey], then: [step]))
    }

    func proclaim(_ steps: CallSteps) {
        steps.perform(duringTerm(.put(KeyPut(key: key, value: value, lease: lease == 0 ? nil : lease)))) { answer in
            if answer.hasSucceeded { steps.answer(revision: answer.revision) } else { steps.fail(EtcdError.notElected) }
        }
    }

    func resign(_ steps: CallSteps) {
        steps.perform(duringTerm(.delete(.key(key)))) { steps.answer(revision: $0.revision) }
    }
}
