// Borrowed steps must give the log, the answers, the rows and the events of their transaction.
import Base
import Storage
import SuiteTraits
import Testing

@testable import KeyValue

@Suite(.shared) struct KeyStepsTests {
    /// Few keys, so that steps meet. Some values are too large for a command's scratch memory.
    private func draw(_ random: inout SeededRandom, _ body: (KeySteps) -> Void) {
        let bytes = Array("1234".utf8) + [UInt8](repeating: UInt8(ascii: "7"), count: 20_000)
        bytes.withUnsafeBytes { bytes in
            func part(_ count: Int) -> UnsafeRawBufferPointer {
                UnsafeRawBufferPointer(rebasing: bytes[random.below(4)...].prefix(count))
            }
            let steps = (0...random.below(5)).map { _ -> KeyStep in
                let expiry: KeyExpiry = [.never, .unchanged, .after(milliseconds: 2), .at(unixMilliseconds: 5)][
                    random.below(4)]
                let (flag, other) = (random.below(2) == 0, random.below(2) == 0)
                let compared = random.below(4) == 0 ? part(1) : nil
                let value = part([0, 1, 1, 2, 20_000][random.below(5)])
                switch random.below(12) {
                case 0: return KeyStep(.read(flag ? .records : .count, part: other ? .length : nil), key: part(1))
                case 1: return KeyStep(.delete(returnsPrevious: flag), key: part(1), compared: compared)
                case 2: return KeyStep(.increment(by: flag ? -3 : .max), key: part(1))
                case 3: return KeyStep(.incrementDecimal, key: part(1), operand: part(2))
                case 4: return KeyStep(.append, key: part(1), operand: value)
                case 5: return KeyStep(.overwrite(offset: random.below(4)), key: part(1), operand: value)
                case 6: return KeyStep(.expire(expiry, if: flag ? [] : .becomesLater), key: part(1))
                case 7: return KeyStep(.copy(replaces: flag, deletesSource: other), key: part(1), operand: part(1))
                default:
                    let exists = compared == nil && random.below(2) == 0 ? other : nil
                    let put = KeyStep.Put(expiry: expiry, exists: exists, returnsPrevious: random.below(4) == 0)
                    return KeyStep(.put(put), key: part(1), operand: value, compared: compared)
                }
            }
            steps.withUnsafeBufferPointer { body(KeySteps($0)) }
        }
    }

    private func request(_ steps: UnsafeBufferPointer<KeyStep>, isWhole: Bool = false) -> KeyspaceRequest {
        var transaction = KeyTransaction(then: steps.map(\.owned))
        transaction.isWhole = isWhole
        return .transaction(transaction)
    }

    @Test func theyStandInTheLogAsTheirOperation() throws {
        var random = SeededRandom(seed: 1)
        for round in 0..<500 {
            let chain = round.isMultiple(of: 2) ? ChainID(slot: 3, knownBreak: 9) : nil
            var (lent, owned) = (KeyValueWrites(), KeyValueWrites())
            draw(&random) { steps in
                lent.append(steps, in: chain)
                #expect(throws: Never.self) { try owned.append(steps.owned, in: chain) }
                let request = request(steps.all)
                #expect(steps.isValid && KeyspaceRequest.decode(request.encoded[...]) == request)
                #expect(EncodedSteps(request.encoded[...])?.lend { self.request($0) } == request)
                #expect(EncodedSteps(request.encoded.dropLast()) == nil)
                #expect(EncodedSteps((request.encoded + [0])[...]) == nil)
            }
            let (one, other) = (try #require(lent.drain().first), try #require(owned.drain().first))
            #expect(one.payload == other.payload && one.requiredLevel == other.requiredLevel)
            #expect(one.isDeferrable == other.isDeferrable)
        }
    }

    @Test func whatIsTakenForStepsDecodesAsThoseSteps() {
        var random = SeededRandom(seed: 2)
        var taken = 0
        for _ in 0..<5000 {
            var bytes: [UInt8] = []
            draw(&random) { $0.encode(into: &bytes) }
            let place = random.below(min(bytes.count, 40))
            bytes[random.below(2) == 0 ? place : bytes.count - 1 - place] = [0, 1, 2, 3, 0x80, 0xFF][random.below(6)]
            guard let steps = EncodedSteps(bytes[...]) else { continue }
            taken += 1
            let decoded = KeyspaceRequest.decode(bytes[...])
            #expect(decoded == steps.lend { request($0, isWhole: steps.isWhole) } && decoded?.problem == nil)
        }
        #expect(taken > 500)
    }

    /// The other replica gets each request with a flag that means nothing at the top, and so builds the transaction.
    @Test(arguments: StorageEngineKind.allCases, [1, 2, 3] as [UInt64])
    func theyApplyAsTheirTransaction(engine: StorageEngineKind, seed: UInt64) throws {
        var limits = ApplyLimits()
        if seed == 3 { (limits.entry.rowsRead, limits.request.bytesRead) = (2, 13) }
        let replicas = try [KeyspaceReplica(engine, limits: limits), KeyspaceReplica(engine, limits: limits)]
        var random = SeededRandom(seed: seed)
        for replica in replicas { try replica.perform(.grantLease(id: 7, seconds: 1000)) }
        for round in 0..<200 {
            var lists: [[TransactionStep]] = []
            for _ in 0...random.below(4) { draw(&random) { lists.append($0.all.map(\.owned)) } }
            let leased = TransactionStep.put(KeyPut(key: "\(1 + random.below(4))".asKey, value: [1], lease: 7))
            if round.isMultiple(of: 3) { lists.append([round.isMultiple(of: 2) ? .deleteAll : leased]) }
            var results: [[[UInt8]]] = []
            var events: [[KeyEvent]?] = []
            for (place, replica) in replicas.enumerated() {
                replica.now += 1
                if round == 150 { _ = try? replica.perform(.setHistory(isOn: true)) }
                let commands = lists.map { steps in
                    var transaction = KeyTransaction(then: steps, seesEarlierSteps: place == 1)
                    transaction.isWhole = round.isMultiple(of: 5)
                    return KeyValueCommand(action: .request(.transaction(transaction)), countsValuesOnce: round > 20)
                }
                let first = try replica.keys().revision + 1
                let answers = try replica.apply(payload: replica.payload(commands))
                if round.isMultiple(of: 50), engine == .lsm { try replica.store.flush() }
                let hash = try replica.store.stateHash()
                results.append(replica.machine.answerBytes + ["\(answers) \(replica.store.lastSequence) \(hash)".asKey])
                events.append(replica.events(from: first))
            }
            try #require(results[0] == results[1] && events[0] == events[1], "round \(round)")
        }
    }

    @Test(arguments: [0, 9, -10, .max, .min] as [Int64]) func anIntegersTextIsTheUsualOne(number: Int64) throws {
        try DecimalInteger.withText(of: number) { #expect(Array($0) == "\(number)".asKey) }
    }
}
