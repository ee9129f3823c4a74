// A transport for etcd's calls that only notes what it is given.
import FrontEndKit
import GRPCCore
import Testing

@testable import EtcdFrontEnd

final class RecordingTransport: EtcdTransport {
    var messages: [EtcdCallID: [[UInt8]]] = [:]
    /// The shared part of each message, on all calls.
    var bodies: [[UInt8]] = []
    /// An entry that is nil means success.
    var ends: [EtcdCallID: RPCError?] = [:]
    /// A call without an entry has room.
    var rooms: [EtcdCallID: AnswerCapacity] = [:]
    /// The number of messages that a call with an entry takes before it is full.
    var credits: [EtcdCallID: Int] = [:]
    /// The messages whose last part has not come.
    private var unfinished: [EtcdCallID: (length: Int, bytes: [UInt8])] = [:]
    var resumed: [EtcdCallID] = []
    /// The flushes that had something to write.
    private(set) var flushes = 0
    private(set) var isFlushed = true

    func capacity(forCall call: EtcdCallID) -> AnswerCapacity {
        rooms[call] ?? (credits[call] ?? 1 > 0 ? .free : .full)
    }

    func send(_ head: [UInt8], _ body: [UInt8], on call: EtcdCallID) {
        #expect(ends.index(forKey: call) == nil, "call \(call) sends after its end")
        messages[call, default: []].append(head + body)
        if !body.isEmpty { bodies.append(body) }
        credits[call]? -= 1
        isFlushed = false
    }

    func finish(_ call: EtcdCallID, with failure: RPCError?) {
        #expect(ends.index(forKey: call) == nil, "call \(call) ends twice")
        ends.updateValue(failure, forKey: call)
        isFlushed = false
    }

    func send(_ bytes: [UInt8], as part: AnswerPart, on call: EtcdCallID) {
        if case .first(let length) = part { unfinished[call] = (length, []) }
        unfinished[call]?.bytes += bytes
        guard case .last = part, let message = unfinished.removeValue(forKey: call) else {
            credits[call]? -= 1
            isFlushed = false
            return
        }
        #expect(message.bytes.count == message.length)
        send(message.bytes, [], on: call)
    }

    func resumeInput(of call: EtcdCallID) { resumed.append(call) }

    func flush() {
        if !isFlushed { flushes += 1 }
        isFlushed = true
    }
}
