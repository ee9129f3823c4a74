// Ends a call whose message is too large with RESOURCE_EXHAUSTED and a sentence that names the limit. The gRPC
// transport would close the stream silently, and the client would assume a broken connection and retry. The handler
// reads only the five-byte prefix of each message and never buffers the message. It also ends a call whose client takes
// too long to send one message. On a secured node it counts the bytes of unfinished messages against the node's budget.
import FrontEndKit
import GRPCCore
import NIOCore
import NIOHPACK
import NIOHTTP2
import StrataProtocol

/// The first handler of each HTTP/2 stream of the gRPC listener.
final class MessageLimit: ChannelDuplexHandler {
    typealias InboundIn = HTTP2Frame.FramePayload
    typealias InboundOut = HTTP2Frame.FramePayload
    typealias OutboundIn = HTTP2Frame.FramePayload
    typealias OutboundOut = HTTP2Frame.FramePayload

    /// On a secured node, a client's largest message to a method that carries no values or records. It holds an offset
    /// without metadata for each of a cluster's 10,000 partitions, with the longest topic names.
    static let controlBytesMax = 4 * 1024 * 1024
    private static let bulkPaths: [String] = [
        Strata_V1_KeyValue.Method.Put.descriptor, Strata_V1_LogBroker.Method.Produce.descriptor,
        Strata_V1_LogBroker.Method.ProduceStream.descriptor,
    ].map { "/" + $0.fullyQualifiedMethod }

    /// A message's prefix: one byte for the compression flag, four for the length.
    private static let prefixBytes = 5
    /// RESOURCE_EXHAUSTED.
    private static let statusCode = "8"
    private static let senderPeriod = TimeAmount.seconds(15)

    private var bytesMax: Int
    private let account: SharedBudget.Account?
    /// Bytes that this stream holds of the budget.
    private var heldBytes = 0
    /// The length of the current message.
    private var messageBytes = 0
    /// Bytes seen of the prefix of the next message.
    private var prefixSeen = 0
    private var length: UInt32 = 0
    /// Bytes of the current message that are still to come.
    private var left = 0
    private var hasSentHeaders = false
    private var isOver = false
    private var messageCount: UInt64 = 0
    /// The call has asked for more since the last frame.
    private var isReading = false
    private var unfinished = UnfinishedRequest()
    private var senderCheck: Scheduled<Void>?

    init(bytesMax: Int, account: SharedBudget.Account? = nil) {
        self.account = account
        self.bytesMax = bytesMax
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Drop the remaining frames of a refused call.
        guard !isOver else { return }
        if case .data(let frame) = unwrapInboundIn(data), case .byteBuffer(let buffer) = frame.data,
            let length = tooLong(buffer)
        {
            return refuse(length, context)
        }
        if account != nil, case .headers(let frame) = unwrapInboundIn(data),
            !Self.bulkPaths.contains(frame.headers.first(name: ":path") ?? "")
        {
            bytesMax = min(bytesMax, Self.controlBytesMax)
        }
        hold(left > 0 ? messageBytes - left : 0)
        isReading = false
        if left > 0, senderCheck == nil { watchSender(context) }
        context.fireChannelRead(data)
    }

    func read(context: ChannelHandlerContext) {
        isReading = true
        context.read()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        senderCheck?.cancel()
        senderCheck = nil
        hold(0)
    }

    /// Sets this stream's part of the budget. A message that arrives in one frame takes no lock.
    private func hold(_ bytes: Int) {
        guard let account, bytes != heldBytes else { return }
        if bytes > heldBytes {
            account.budget.acquire(bytes - heldBytes, for: account.connection)?.evictSoon()
        } else {
            account.budget.release(heldBytes - bytes, of: account.connection)
        }
        heldBytes = bytes
    }

    private func watchSender(_ context: ChannelHandlerContext) {
        senderCheck = context.eventLoop.assumeIsolated().scheduleTask(in: Self.senderPeriod) { [self] in
            senderCheck = nil
            guard left > 0, context.channel.isActive else { return }
            if unfinished.isOverdue(isReading ? messageCount : nil, now: context.eventLoop.now) {
                context.close(promise: nil)
            } else {
                watchSender(context)
            }
        }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard !isOver else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }
        if case .headers = unwrapOutboundIn(data) { hasSentHeaders = true }
        context.write(data, promise: promise)
    }

    /// The length of a message that is too long, if one begins in these bytes.
    private func tooLong(_ buffer: ByteBuffer) -> UInt32? {
        var rest = buffer.readableBytesView[...]
        while !rest.isEmpty {
            if left > 0 {
                let count = min(left, rest.count)
                rest = rest.dropFirst(count)
                left -= count
                continue
            }
            guard let byte = rest.popFirst() else { break }
            if prefixSeen > 0 { length = length << 8 | UInt32(byte) }
            prefixSeen += 1
            guard prefixSeen == Self.prefixBytes else { continue }
            if Int(length) > bytesMax { return length }
            (left, prefixSeen, length) = (Int(length), 0, 0)
            messageBytes = left
            messageCount &+= 1
        }
        return nil
    }

    private func refuse(_ length: UInt32, _ context: ChannelHandlerContext) {
        isOver = true
        var headers = HPACKHeaders()
        if !hasSentHeaders {
            headers.add(name: ":status", value: "200")
            headers.add(name: "content-type", value: "application/grpc")
        }
        headers.add(name: "grpc-status", value: Self.statusCode)
        headers.add(
            name: "grpc-message",
            value: "the message has \(length) bytes; at most \(bytesMax) are allowed, send smaller ones")
        headers.add(name: StatusMetadata.errorCode, value: "\(Strata_V1_ErrorCode.errorMessageTooLarge.rawValue)")
        let trailers = HTTP2Frame.FramePayload.headers(.init(headers: headers, endStream: true))
        context.write(wrapOutboundOut(trailers), promise: nil)
        // RST_STREAM asks the client to stop sending (RFC 9113 §8.1) and closes the stream.
        context.writeAndFlush(wrapOutboundOut(.rstStream(.noError)), promise: nil)
    }
}
