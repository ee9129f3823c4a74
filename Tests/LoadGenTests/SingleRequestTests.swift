// The workloads append and command: their command lines, and the bytes of a command.
import ArgumentParser
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct SingleRequestTests {
    @Test func eachPlaceholderOfACommandGetsItsOwnNumber() throws {
        let command = RequestTemplate(.text, PeerRequest.resp("SET", "a:__rand_int__", "__rand_int__").bytes)
        var sender = TemplateSender([command], keys: 12, clients: 0..<2, seed: 1)
        var scratch = [UInt8](repeating: 0, count: sender.scratchBytes)
        var pairs: Set<[Int?]> = []
        for _ in 0..<2000 {
            _ = sender.begin(1, due: 1)
            // Unsafe: a text is copied out of the scratch memory.
            guard case .text(let bytes) = scratch.withUnsafeMutableBytes({ sender.request(1, in: $0) }) else {
                continue
            }
            let text = String(decoding: bytes, as: UTF8.self)
            let digits = try #require(text.firstMatch(of: /a:(\d{12})/)).1
            let value = String(decoding: bytes.suffix(14).prefix(12), as: UTF8.self)
            #expect(text == "*3\r\n$3\r\nSET\r\n$14\r\na:\(digits)\r\n$12\r\n\(value)\r\n")
            pairs.insert([Int(digits), Int(value)])
        }
        #expect(pairs.count == 144 && Set(pairs.joined()) == Set((0..<12).map(Optional.some)))
    }

    @Test func theRequestsOfAnOperationShareItsKeyAndNeedTheirValues() {
        let key = Array("k:__rand_int__".utf8)
        let requests = [
            RequestTemplate(.put(valueBytes: 2), key + [7, 7]), RequestTemplate(.get, key, replyBytesMin: 2),
        ]
        var sender = TemplateSender(requests, keys: 2, choice: .oneInOrder, clients: 0..<1, seed: 1)
        var (scratch, sent) = ([UInt8](repeating: 0, count: sender.scratchBytes), [String]())
        func send() {
            // Unsafe: the request does not leave the closure.
            scratch.withUnsafeMutableBytes { scratch in
                switch sender.request(0, in: scratch) {
                case .put(let key, let value, _): sent.append(String(decoding: key, as: UTF8.self) + " \(Array(value))")
                case .get(let key): sent.append(String(decoding: key, as: UTF8.self))
                default: break
                }
            }
        }
        for number in 0..<2 {
            #expect(!sender.isExhausted)
            _ = sender.begin(0, due: 1)
            send()
            let afterPut = sender.complete(0, .stored())
            send()
            let afterGet = key.withUnsafeBytes { sender.complete(0, number == 0 ? .value($0) : .missing) }
            #expect(afterPut == .continues && afterGet == (number == 0 ? .done : .mismatch))
        }
        #expect(sender.isExhausted)
        #expect(sent == ["k:000000000000 [7, 7]", "k:000000000000", "k:000000000001 [7, 7]", "k:000000000001"])
    }

    @Test(arguments: KeyInterface.allCases) func bothSidesGetTheSameOperations(interface: KeyInterface) {
        let names = [true, false].map { interface.load(onPeer: $0).operations.map(\.name) }
        #expect(names[0] == names[1] && Set(names[0]).count == names[0].count && names[0].count >= 9)
    }

    @Test func nestedRepliesAreReadToADepthOfEight() {
        func parsed(_ bytes: [UInt8]) -> String {
            // Unsafe: the reply does not leave the closure.
            bytes.withUnsafeBytes { buffer -> String in
                switch RESPParser.array(buffer) {
                case .reply(let reply): "\(reply.byteCount) bytes"
                case .incomplete: "incomplete"
                case .malformed(let reason): reason
                }
            }
        }
        func nested(_ depth: Int) -> [UInt8] { Array((String(repeating: "*1\r\n", count: depth) + ":1\r\n").utf8) }
        let scan = Array("*3\r\n$1\r\n0\r\n*2\r\n$1\r\na\r\n*0\r\n*-1\r\n".utf8)
        #expect(parsed(scan + nested(1)) == "\(scan.count) bytes")
        for count in 1..<scan.count { #expect(parsed(Array(scan.prefix(count))) == "incomplete") }
        #expect(parsed(nested(8)) == "36 bytes" && parsed(nested(9)) == "arrays nested more than 8 deep")
    }

    @Test(arguments: [
        ["command"], ["command", "--command", "GET 'a"], ["command", "--command", "GET a", "--keys", "0"],
        ["command", "--command", "GET a", "--workers", "2"], ["kv_a", "--command", "GET a"],
        ["append", "--stream", "s"],
        ["append", "--record-size", "1..9"], ["append", "--rate", "1k"], ["append", "--connections", "65"],
        ["append", "--endpoints", "nats://127.0.0.1:1", "--stream", "a b"],
    ]) func whatCannotWorkIsRefused(line: [String]) throws {
        let command = try RunCommand.parse(line)
        var plan = try command.options.plan(.run, command: [])
        #expect(throws: LoadGenError.self) { try command.adjust(&plan) }
    }

    @Test func produceTakesAnExistingTopicOnlyOnRunningServers() throws {
        func plan(_ words: String...) throws -> SuitePlan {
            let command = try RunCommand.parse(["produce", "--stream", "mine"] + words)
            var plan = try command.options.plan(.run, command: [])
            try command.adjust(&plan)
            return plan
        }
        let running = try plan("--endpoints", "kafka://127.0.0.1:1")
        #expect(running.workload?.existingTopic == "mine")
        #expect(!running.scenarios(on: .foreign(.kafka, [])).contains(.verify))
        #expect(throws: LoadGenError.self) { try plan() }
        #expect(throws: LoadGenError.self) { try plan("--endpoints", "127.0.0.1:1", "--topics", "2") }
    }

    @Test func anotherSystemNeedsAStream() throws {
        for system in [ForeignSystem.redis, .nats] {
            try RequestPlan.append(recordBytes: 1, stream: "s").check(on: system)
            #expect(throws: LoadGenError.self) { try RequestPlan.append(recordBytes: 1, stream: nil).check(on: system) }
        }
        #expect(throws: LoadGenError.self) { try RequestPlan.command(words: ["PING"], keys: 1).check(on: .etcd) }
    }
}
