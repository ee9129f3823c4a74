// A large answer to a request that changes nothing, such as Metadata. While its client does not read, it can drop its
// bytes, and run the request again later. The client must get one consistent answer, so the new one has to have the
// same length and to begin with the bytes that were sent.
import Base
import Cluster
import FrontEndKit
import NIOCore

/// What is left to send of one answer.
struct RepeatableAnswer: ChunkedAnswer {
    /// Runs the request again, and returns the whole frame.
    typealias Make = @Sendable () async -> Result<ByteBuffer, RequestError>

    /// An answer up to this size is sent whole, because a socket takes about this much at once. A larger one may be
    /// dropped and made again; the connection is closed if the new answer does not continue the old one.
    static let wholeBytesMax: Int = 128 * 1024
    /// How long one attempt to make the answer again waits for memory.
    private static let waitMillisecondsMax: Int64 = 3000

    let byteCount: Int
    private let make: Make
    private let memory: MemoryBudget
    /// The answer's bytes; nil while they are dropped.
    private var bytes: [UInt8]?
    private var grant: MemoryGrant?
    private var sentBytes: Int = 0
    /// The checksum of the bytes that were sent before the last drop.
    private var checksum: UInt32 = 0

    init(_ frame: ByteBuffer, memory: MemoryBudget, make: @escaping Make) {
        (byteCount, bytes, self.make, self.memory) = (frame.readableBytes, Array(buffer: frame), make, memory)
        grant = memory.acquire(byteCount, for: .answers)
    }

    var unsentBytes: Int { byteCount - sentBytes }
    var holdsBytes: Bool { bytes != nil }
    var isMissing: Bool { bytes == nil }
    var isOverdrawn: Bool { holdsBytes && grant == nil }
    /// An unread answer is dropped only if other clients need the memory, and later than the batches of a Fetch,
    /// because the repeated request may give a different answer.
    var holdTimes: ClosedRange<TimeAmount> { .milliseconds(500)...ConnectionFlow.unreadTimeMax }

    func chunk(bytesMax: Int) -> ByteBuffer { ByteBuffer(bytes: bytes?[sentBytes...].prefix(bytesMax) ?? []) }

    var span: ArraySlice<UInt8>? { bytes?[sentBytes...] }

    mutating func noteSent(_ count: Int) { sentBytes += count }

    mutating func dropBytes() {
        if let bytes = bytes.take() { checksum = bytes[..<sentBytes].checksum() }
        grant = nil
    }

    func readAgain(_ completion: @escaping @Sendable (Result<Found, RequestError>) -> Void) {
        Task {
            var ticket: MemoryBudget.Ticket?
            let granted = await PendingRequests.shared.run(.read, within: Self.waitMillisecondsMax) { done in
                ticket = memory.wait(for: byteCount, of: .answers) { done(.success($0)) }
            }
            if let ticket { memory.cancel(ticket) }
            guard case .success(let grant) = granted else { return completion(.success(([], nil))) }
            completion(await make().map { (Array(buffer: $0), grant) })
        }
    }

    mutating func restore(_ found: Found) -> Bool {
        guard found.bytes.count == byteCount, found.bytes[..<sentBytes].checksum() == checksum else { return false }
        (bytes, grant) = found
        return true
    }
}
