// How much of one server's space a run may use. The run stops at a floor. It may never send so much that the free
// space could fall below half of that floor before the server's next answer.
import LabKit

struct SpaceRule: Sendable {
    /// The run stops when less than this is free.
    let floorBytes: Int
    /// How long a finished write may be missing from the server's answer.
    let lagSeconds: Double
    /// The most bytes that the server stores while this process sends one.
    private let growth: Int

    /// On a large disk, this much is far from the end: it is four times Strata's reserve.
    private static let reserveBytesMax: Int = 1 << 30

    /// - Parameters:
    ///   - first: the space before the run. The run may use half of what is free, but not the last fifth of the whole.
    ///   - servers: up to three of them may keep their replicas on one disk.
    ///   - generators: the processes that load the server, each with a rule of its own.
    init(first: ServerSpace, servers: Int, generators: Int) {
        floorBytes = max(first.freeBytes / 2, min(first.totalBytes / 5, Self.reserveBytesMax))
        // A store may keep a write twice, such as in its log and in a table.
        growth = 2 * generators * (first.kind == .disk ? min(servers, 3) : 1)
        // Strata looks at its disk every 250 ms, and etcd commits every 100 ms.
        lagSeconds = first.kind == .memory ? 0 : 0.3
    }

    /// The bytes that this process may send beyond those that `space` already shows.
    func allowance(_ space: ServerSpace) -> Int { max(space.freeBytes - floorBytes / 2, 0) / growth }

    /// Why the run must stop; nil if it may go on.
    func refusal(_ space: ServerSpace, of server: String) -> String? {
        guard space.freeBytes < floorBytes else { return nil }
        func size(_ bytes: Int) -> String { NumberText.fixed(Double(bytes) / 1_048_576, 1) + " MiB" }
        let remedy =
            switch space.kind {
            case .disk: "free some space, or lower --duration, --rate or --keys"
            case .memory: "raise maxmemory, or lower --keys or --value-size"
            case .quota:
                "etcd keeps each write until it is compacted: run `etcdctl compact` and `etcdctl defrag`, raise "
                    + "--quota-backend-bytes, or lower --duration or --rate"
            }
        return "stopped so that \(server) does not fill up: \(size(space.freeBytes)) of its \(space.kind.rawValue) of "
            + "\(size(space.totalBytes)) are free, and this run leaves \(size(floorBytes)); \(remedy)"
    }
}
