// Encodes peer messages, the same way on every transport (Docs/Formats/peer-messages.md). Entries travel as the frames
// that the logs store. Decoding checks lengths, the frames' checksums and the bounds of PeerCodecLimits. A malformed
// batch is refused as a whole.
import Base
import Raft
import SegmentedLog

/// A message between two hosts.
enum PeerMessage {
    /// The frames are nil unless the message has entries.
    case raft(GroupID, Message, FrameBatch?)
    case forward(ForwardedProposal)
    case forwardResult(ForwardedResult)
    /// The sender's node is alive; it says nothing about any group.
    case heartbeat
    case echo(Echo)
    case snapshot(SnapshotMessage)
    case transfer(TransferRequest)
    /// Groups that the sender leads.
    case leads([LedGroup])
    case rebuildRequest(RebuildRequest)
    case rebuildAnswer(RebuildAnswer)
}

/// A request or response that measures the round-trip time and reports the sender's health and its clock.
struct Echo: Hashable {
    /// The time of the request, on the requester's clock.
    var time: UInt64
    var isAnswer: Bool
    /// The sender's disk is nearly full.
    var isDiskLow: Bool
    /// In a request: the sender is about to stop. In a response: the sender no longer needs the node that asked.
    var isFarewell = false
    /// The sender has been without the controller's leader for a while.
    var lacksController: Bool = false
    /// The sender is behind with applying, or its disk hangs.
    var lags: Bool = false
    /// The sender's replica of the keys does not run, or a write of its logs has been stuck for seconds.
    var storesNoKeys: Bool = false
    /// The sender leads the keys, and has been unable to commit for seconds.
    var commitsNoKeys: Bool = false
    /// The sender's Unix time in milliseconds; 0 if it has no clock.
    var wallTime: UInt64 = 0
    /// The time on which a majority has last agreed, continued by the sender's monotonic clock; 0 if it knows none.
    var agreedTime: UInt64 = 0
    /// The sender copies to new replicas on the receiver's node.
    var copies: Bool = false
    /// The number of nodes, other than the receiver, that copy to new replicas on the sender's node.
    var otherSenders: UInt8 = 0
}

/// Asks the receiver to transfer its leadership of a group to `target`.
struct TransferRequest {
    var group: GroupID
    var target: NodeID
}

enum PeerCodec {
    private enum Tag: UInt8 {
        case raft = 1, forward = 2, forwardResult = 3, heartbeat = 4, transfer = 5, leads = 6, snapshot = 8
        case forwardForEach = 9, forwardAnswers = 10, forwardApplied = 11, relay = 12
        case rebuildRequest = 13, rebuildAnswer = 14, forwardInSession = 15, leadsWithReplicas = 16
    }

    /// The size of a node's heartbeat, and of a Raft message without frames. Both include their length.
    static let heartbeatBytes: Int = 5
    private static let headBytes: Int = 80

    static func encode(_ message: Message, group: GroupID, frames: FrameBatch?, into writer: inout ByteWriter) {
        encodeHead(of: message, group: group, frameBytes: frames?.byteCount ?? 0, into: &writer)
        if let frames { writer.bytes.append(contentsOf: frames.bytes) }
    }

    /// Encodes a message without its frames. The caller appends the frames.
    static func encodeHead(
        of message: Message, group: GroupID, frameBytes: Int, into writer: inout ByteWriter
    ) {
        // Reserve capacity for a few messages, which saves the array's first six doublings.
        if writer.bytes.isEmpty { writer.bytes.reserveCapacity(2048) }
        let flags: UInt64 = (message.reject ? 1 : 0) | (message.force ? 2 : 0)
        // The first word holds the length, and a byte each for the tag, the kind, the flags and padding.
        let kind = UInt64(Tag.raft.rawValue) | UInt64(message.kind.rawValue) << 8 | flags << 16
        var words: InlineArray<10, UInt64> = [
            UInt64(UInt32(headBytes - 4 + frameBytes)) | kind << 32, group.rawValue, message.from.rawValue,
            message.to.rawValue, message.term, message.index, message.logTerm, message.commit, message.rejectHint,
            message.context,
        ]
        for place in words.indices { words[place] = words[place].littleEndian }
        // Unsafe: the bytes are copied during the call. One append costs a fraction of thirteen.
        withUnsafeBytes(of: &words) { writer.bytes.append(contentsOf: $0) }
    }

    static func encode(_ forward: ForwardedProposal, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        if let session = forward.session {
            writer.write(Tag.forwardInSession.rawValue)
            for word in [session.id, session.term, session.firstOpen] { writer.write(word) }
        }
        writer.write((forward.isRelayed ? Tag.relay : forward.wantsEach ? .forwardForEach : .forward).rawValue)
        writer.write(forward.request)
        writer.write(forward.group.rawValue)
        writer.write(forward.operations)
        writer.bytes.append(contentsOf: forward.payload)
        writer.fillLength(from: start)
    }

    static func encode(_ request: TransferRequest, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        writer.write(Tag.transfer.rawValue)
        writer.write(request.group.rawValue)
        writer.write(request.target.rawValue)
        writer.fillLength(from: start)
    }

    static func encode(_ led: some Collection<LedGroup>, withReplicas: Bool, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        writer.write((withReplicas ? Tag.leadsWithReplicas : .leads).rawValue)
        for item in led { item.encode(withReplicas: withReplicas, into: &writer) }
        writer.fillLength(from: start)
    }

    static func encode(_ result: ForwardedResult, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        if result.applied > 0 {
            writer.write(Tag.forwardApplied.rawValue)
            writer.write(result.applied)
        }
        writer.write((result.each == nil ? Tag.forwardResult : Tag.forwardAnswers).rawValue)
        writer.write(result.request)
        if let each = result.each {
            for answer in each {
                let start = writer.reserveLength()
                encode(answer, into: &writer)
                writer.fillLength(from: start)
            }
        } else {
            encode(CommandAnswer(result: result.result), into: &writer)
        }
        writer.fillLength(from: start)
    }

    private static func encode(_ answer: CommandAnswer, into writer: inout ByteWriter) {
        switch answer.result {
        case .success(let value):
            writer.write(UInt8(0))
            writer.write(value)
            writer.bytes.append(contentsOf: answer.bytes)
        case .failure(let error):
            let (code, text) = error.encoded
            writer.write(code)
            writer.bytes.append(contentsOf: Array(text.utf8))
        }
    }

    static func encodeHeartbeat(into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        writer.write(Tag.heartbeat.rawValue)
        writer.fillLength(from: start)
    }

    /// Encodes an echo as a heartbeat (or response) of a nonexistent group.
    static func encode(_ echo: Echo, from: NodeID, to: NodeID, into writer: inout ByteWriter) {
        var message = Message(echo.isAnswer ? .heartbeatResponse : .heartbeat, from: from, to: to, term: 0)
        message.context = echo.time
        message.reject = echo.isDiskLow
        message.force = echo.isFarewell
        message.commit = echo.lacksController ? 1 : 0
        message.index = echo.lags ? 1 : 0
        message.term = (echo.storesNoKeys ? 1 : 0) | (echo.commitsNoKeys ? 2 : 0) | (echo.copies ? 4 : 0)
        message.term |= UInt64(echo.otherSenders) << 8
        message.rejectHint = min(echo.wallTime, PeerCodecLimits.positionMax)
        message.logTerm = min(echo.agreedTime, PeerCodecLimits.positionMax)
        encode(message, group: .echo, frames: nil, into: &writer)
    }

    static func encode(_ message: SnapshotMessage, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        writer.write(Tag.snapshot.rawValue)
        message.encode(into: &writer)
        writer.fillLength(from: start)
    }

    static func encode(_ request: RebuildRequest, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        writer.write(Tag.rebuildRequest.rawValue)
        request.encode(into: &writer)
        writer.fillLength(from: start)
    }

    static func encode(_ answer: RebuildAnswer, into writer: inout ByteWriter) {
        let start = writer.reserveLength()
        writer.write(Tag.rebuildAnswer.rawValue)
        answer.encode(into: &writer)
        writer.fillLength(from: start)
    }

    static func isHeartbeat(_ body: ArraySlice<UInt8>) -> Bool {
        body.count == 1 && body.first == Tag.heartbeat.rawValue
    }

    /// The kind and the group of a heartbeat or of its answer; nil for every other message.
    static func heartbeat(_ body: ArraySlice<UInt8>) -> (kind: Message.Kind, group: GroupID)? {
        var reader = ByteReader(body)
        guard reader.read(UInt8.self) == Tag.raft.rawValue,
            let kind = reader.read(UInt8.self).flatMap(Message.Kind.init(rawValue:)),
            kind == .heartbeat || kind == .heartbeatResponse,
            reader.read(UInt16.self) != nil, let group = reader.read(UInt64.self)
        else { return nil }
        return (kind, GroupID(rawValue: group))
    }

    /// Decodes one batch; nil when anything in it is malformed.
    static func decode(_ bytes: [UInt8]) -> [PeerMessage]? {
        var messages: [PeerMessage] = []
        return decode(bytes, into: &messages) ? messages : nil
    }

    /// Decodes one batch into an empty array. Returns false when anything in it is malformed.
    static func decode(_ bytes: [UInt8], into messages: inout [PeerMessage]) -> Bool {
        messages.reserveCapacity(min(bytes.count / headBytes + 1, 16))
        var start = 0
        while start < bytes.count {
            guard messages.count < PeerCodecLimits.messagesMax, bytes.count - start > 4 else { return false }
            let count = Int(integer(UInt32.self, in: bytes, at: start))
            guard count <= bytes.count - start - 4 else { return false }
            let end = start + 4 + count
            let isRaft = bytes[start + 4] == Tag.raft.rawValue
            guard let message = isRaft ? decodeRaft(bytes, start..<end) : decodeOne(bytes[start + 4..<end]) else {
                return false
            }
            messages.append(message)
            start = end
        }
        return true
    }

    @inline(__always)
    private static func integer<Value: FixedWidthInteger & BitwiseCopyable>(
        _ type: Value.Type, in bytes: [UInt8], at position: Int
    ) -> Value {
        // Unsafe only in its name: the span checks the bounds, and any bytes are an integer.
        Value(littleEndian: bytes.span.bytes.unsafeLoadUnaligned(fromByteOffset: position, as: type))
    }

    /// The head of a batch that holds one chunk of a file and nothing else; nil when it is something else.
    static func decodeChunkHead(_ head: ArraySlice<UInt8>, batchBytes: Int) -> SnapshotMessage? {
        var reader = ByteReader(head)
        guard let count = reader.read(UInt32.self), Int(count) + 4 == batchBytes,
            reader.read(UInt8.self) == Tag.snapshot.rawValue, let message = SnapshotMessage(&reader),
            case .chunk(let chunk) = message.content, chunk.bytes.count == 0
        else { return nil }
        return message
    }

    /// Decodes any message but one of Raft.
    private static func decodeOne(_ body: ArraySlice<UInt8>) -> PeerMessage? {
        var reader = ByteReader(body)
        let tag = reader.read(UInt8.self).flatMap(Tag.init(rawValue:))
        switch tag {
        case .forward, .forwardForEach, .relay:
            guard let request = reader.read(UInt64.self), let group = reader.read(UInt64.self),
                let operations = reader.read(UInt32.self),
                body.endIndex - reader.position <= PeerCodecLimits.proposalBytesMax
            else { return nil }
            return .forward(
                ForwardedProposal(
                    request: request, group: GroupID(rawValue: group), operations: operations,
                    payload: Array(body[reader.position...]), wantsEach: tag == .forwardForEach,
                    isRelayed: tag == .relay))
        case .forwardInSession:
            guard let id = reader.read(UInt64.self), let term = reader.read(UInt64.self),
                let firstOpen = reader.read(UInt64.self),
                reader.rest.first == Tag.forward.rawValue || reader.rest.first == Tag.forwardForEach.rawValue,
                case .forward(var forward)? = decodeOne(reader.rest), forward.group == .keyValue
            else { return nil }
            forward.session = SessionHeader(id: id, term: term, firstOpen: firstOpen)
            return .forward(forward)
        case .forwardResult:
            guard let request = reader.read(UInt64.self), let answer = decodeAnswer(reader.rest) else { return nil }
            return .forwardResult(ForwardedResult(request: request, result: answer.result))
        case .forwardAnswers:
            guard let request = reader.read(UInt64.self), let each = decodeAnswers(&reader) else { return nil }
            return .forwardResult(ForwardedResult(request: request, result: .success(0), each: each))
        case .forwardApplied:
            guard let applied = reader.read(UInt64.self), reader.rest.first != Tag.forwardApplied.rawValue,
                case .forwardResult(var result)? = decodeOne(reader.rest)
            else { return nil }
            result.applied = applied
            return .forwardResult(result)
        case .heartbeat:
            return reader.isAtEnd ? .heartbeat : nil
        case .snapshot:
            return SnapshotMessage(&reader).map { .snapshot($0) }
        case .transfer:
            guard let group = reader.read(UInt64.self), let target = reader.read(UInt64.self), reader.isAtEnd else {
                return nil
            }
            return .transfer(TransferRequest(group: GroupID(rawValue: group), target: NodeID(target)))
        case .leads, .leadsWithReplicas:
            return decodeLeads(&reader, withReplicas: tag == .leadsWithReplicas).map { .leads($0) }
        case .rebuildRequest:
            return RebuildRequest(&reader).map { .rebuildRequest($0) }
        case .rebuildAnswer:
            return RebuildAnswer(&reader).map { .rebuildAnswer($0) }
        case .raft, nil:
            return nil
        }
    }

    private static func decodeAnswer(_ body: ArraySlice<UInt8>) -> CommandAnswer? {
        var reader = ByteReader(body)
        guard let code = reader.read(UInt8.self) else { return nil }
        guard code == 0 else {
            let text = String(decoding: reader.rest, as: UTF8.self)
            return CommandAnswer(result: .failure(RequestError(code: code, text: text)))
        }
        guard let value = reader.read(UInt64.self) else { return nil }
        return CommandAnswer(result: .success(value), bytes: Array(reader.rest))
    }

    private static func decodeAnswers(_ reader: inout ByteReader) -> [CommandAnswer]? {
        var answers: [CommandAnswer] = []
        while !reader.isAtEnd {
            guard answers.count < PeerCodecLimits.answersMax, let answer = reader.readCounted().flatMap(decodeAnswer)
            else { return nil }
            answers.append(answer)
        }
        return answers
    }

    private static func decodeLeads(_ reader: inout ByteReader, withReplicas: Bool) -> [LedGroup]? {
        var led: [LedGroup] = []
        while !reader.isAtEnd {
            guard led.count < LedGroup.countMax, let item = LedGroup(&reader, withReplicas: withReplicas) else {
                return nil
            }
            led.append(item)
        }
        return led
    }

    /// Decodes the words of ``encodeHead(of:group:frameBytes:into:)`` and the frames behind them.
    @inline(__always)
    private static func decodeRaft(_ bytes: [UInt8], _ range: Range<Int>) -> PeerMessage? {
        let start = range.lowerBound
        guard range.count >= headBytes, let kind = Message.Kind(rawValue: bytes[start + 5]) else { return nil }
        let words = InlineArray<10, UInt64> { integer(UInt64.self, in: bytes, at: start + 8 * $0) }
        let (group, flags) = (GroupID(rawValue: words[1]), bytes[start + 6])
        guard (4...8).allSatisfy({ words[$0] <= PeerCodecLimits.positionMax }) else { return nil }
        var message = Message(kind, from: NodeID(words[2]), to: NodeID(words[3]), term: words[4])
        (message.index, message.logTerm, message.commit) = (words[5], words[6], words[7])
        (message.rejectHint, message.context) = (words[8], words[9])
        (message.reject, message.force) = (flags & 1 != 0, flags & 2 != 0)
        if group == .echo {
            return .echo(
                Echo(
                    time: message.context, isAnswer: kind == .heartbeatResponse, isDiskLow: message.reject,
                    isFarewell: message.force, lacksController: message.commit == 1, lags: message.index == 1,
                    storesNoKeys: message.term & 1 != 0, commitsNoKeys: message.term & 2 != 0,
                    wallTime: message.rejectHint, agreedTime: message.logTerm, copies: message.term & 4 != 0,
                    otherSenders: UInt8(truncatingIfNeeded: message.term >> 8)))
        }
        guard range.count > headBytes else { return .raft(group, message, nil) }
        // No overflow: the index is at most `positionMax`.
        guard kind == .append, let frames = try? FrameBatch(validating: Array(bytes[range.dropFirst(headBytes)])),
            frames.firstIndex == message.index + 1, isPlausible(frames, after: message.logTerm, in: message.term)
        else { return nil }
        message.headers = EntryHeaders(count: frames.count) { EntryHeader(frames.header($0)) }
        return .raft(group, message, frames)
    }
}

extension PeerCodec {
    /// Whether a leader of `term` could send these entries after an entry of term `previous`. Terms must not fall or
    /// exceed the leader's, and membership changes must decode.
    private static func isPlausible(_ frames: FrameBatch, after previous: Term, in term: Term) -> Bool {
        guard let first = frames.firstHeader, let last = frames.lastHeader, first.term >= previous,
            last.term <= term
        else { return false }
        for position in 0..<frames.count where frames.header(position).kind == .membership {
            guard ConfigurationCodec.decodeChange(frames.payload(position)) != nil else { return false }
        }
        return true
    }
}

/// Limits on values from peers. A batch that exceeds one is dropped, and reported as `undecodable_batch`.
enum PeerCodecLimits {
    /// The largest index, term or offset. Counting never reaches it, and the sum of any two fits into 64 bits.
    static let positionMax: UInt64 = 1 << 62
    /// The most messages in one batch. A turn sends a few for each group and peer.
    static let messagesMax = 1 << 18
    /// The largest forwarded payload; equal to `Proposer.commandBytesMax`.
    static let proposalBytesMax = 32 * 1024 * 1024
    /// The most answers to one forwarded proposal. Beyond it, the client's outcome is unknown.
    static let answersMax: Int = 1 << 16
    /// The most bytes of all answers to one forwarded proposal; beyond it, the client's outcome is unknown. Every
    /// transport can carry this many, because a proposal may be as large.
    static let answerBytesMax: Int = proposalBytesMax
}

extension EntryHeader {
    /// The core's view of a stored frame.
    init(_ frame: FrameHeader) {
        let kind: EntryKind =
            switch frame.kind {
            case .noop: .noop
            case .membership: .configuration
            default: .data
            }
        self.init(
            index: frame.index, term: frame.term, kind: kind,
            byteCount: UInt32(FrameHeader.byteCount) + frame.payloadCount)
    }
}

extension RequestError {
    /// Stable numbers for the wire; 0 is success.
    fileprivate var encoded: (UInt8, String) {
        switch self {
        case .notLeader: (1, "")
        case .unavailable(let text): (2, text)
        case .unknown(let text): (3, text)
        case .storage(let text): (4, text)
        case .invalid(let what, let text): (what.rawValue, text)
        }
    }

    /// The largest code that is decoded as a kind of ``Invalid``.
    private static let invalidMax: UInt8 = 48

    /// Decodes an error. A code from a newer version becomes `unknown`.
    fileprivate init(code: UInt8, text: String) {
        switch code {
        case 1: self = .notLeader(leader: nil)
        case 2: self = .unavailable(text)
        case 3: self = .unknown(text)
        case 4: self = .storage(text)
        // The codes above `invalidMax` are a coordinator's refusals of requests about transactions.
        case 16...Self.invalidMax, 170...179, 218: self = .invalid(Invalid(rawValue: code), text)
        default: self = .unknown(text)
        }
    }
}
