// The responses of a Watch stream. A response is a head of its own, followed by events that many watches may share:
// protobuf reads two runs of fields as one message.
import Base
import FrontEndKit
import GRPCCore
import KeyValue

/// The fields of a `WatchResponse` but its events.
struct WatchResponse {
    /// The ID in a refusal, and in the progress of the whole stream.
    static let noWatch: Int64 = -1

    var id: Int64
    /// Clients resume after the revision of a response with events or progress, so it never passes an unsent event.
    var revision: UInt64
    var isCreated: Bool = false
    var isCanceled: Bool = false
    var compactRevision: UInt64 = 0
    var cancelReason: String = ""
    var isFragment: Bool = false

    /// A status as etcd puts it into `cancel_reason`: the text of Go's error. Clients compare it.
    static func reason(_ status: RPCError) -> String {
        let code: String =
            switch status.code {
            case .permissionDenied: "PermissionDenied"
            case .unauthenticated: "Unauthenticated"
            case .invalidArgument: "InvalidArgument"
            case .resourceExhausted: "ResourceExhausted"
            default: "Unknown"
            }
        return "rpc error: code = \(code) desc = \(status.message)"
    }

    func encoded(under header: EtcdResponseHeader) -> [UInt8] {
        var writer = ProtobufWriter(capacity: EtcdResponseHeader.bytesMax + 16)
        writer.write(header)
        writer.write(2, integer: id)
        writer.write(3, flag: isCreated)
        writer.write(4, flag: isCanceled)
        writer.write(5, number: compactRevision)
        if !cancelReason.isEmpty { writer.write(6, bytes: Array(cancelReason.utf8)) }
        writer.write(7, flag: isFragment)
        return writer.bytes
    }
}

/// The events of a batch as the field `events`.
final class EncodedEvents {
    /// Each part goes into one response. Several parts are fragments; there is none if the filters leave no event.
    let parts: [[UInt8]]
    let byteCount: Int
    /// How many messages wait for capacity with these events.
    private var holders: Int = 0

    init(_ events: [KeyEvent], for selection: WatchSelection) {
        let partBytesMax = selection.allowsFragments ? EtcdWatchLimits.fragmentBytesMax : .max
        var parts: [[UInt8]] = []
        var (first, bytes) = (0, 0)
        for place in events.indices where selection.includes(events[place]) {
            let size = ProtobufWriter.fieldSize(length: Self.size(of: events[place]))
            if bytes > 0, size > partBytesMax - bytes {
                parts.append(Self.encode(events[first..<place], for: selection, bytes: bytes))
                (first, bytes) = (place, 0)
            }
            bytes += size
        }
        if bytes > 0 { parts.append(Self.encode(events[first...], for: selection, bytes: bytes)) }
        self.parts = parts
        byteCount = parts.reduce(0) { $0 + $1.count }
    }

    /// - Returns: the bytes that are held from now on, which are none after the first holder.
    func hold() -> Int {
        holders += 1
        return holders == 1 ? byteCount : 0
    }

    /// - Returns: the bytes that are held no longer, which are none before the last holder.
    func release() -> Int {
        assert(holders > 0, "only events that are held are released")
        holders -= 1
        return holders == 0 ? byteCount : 0
    }

    private static func encode(_ events: ArraySlice<KeyEvent>, for selection: WatchSelection, bytes: Int) -> [UInt8] {
        var writer = ProtobufWriter(capacity: bytes)
        for event in events where selection.includes(event) {
            writer.begin(11, length: size(of: event))
            writer.write(1, flag: event.kind == .delete)
            writer.write(2, record: event.record)
            if let previous = event.previous { writer.write(3, record: previous) }
        }
        return writer.bytes
    }

    /// The size of an `mvccpb.Event`, without its tag and length.
    private static func size(of event: KeyEvent) -> Int {
        let previous = event.previous.map { ProtobufWriter.fieldSize(length: ProtobufWriter.size(of: $0)) } ?? 0
        let kind = event.kind == .delete ? 2 : 0
        return kind + ProtobufWriter.fieldSize(length: ProtobufWriter.size(of: event.record)) + previous
    }
}
