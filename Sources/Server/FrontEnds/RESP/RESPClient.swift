// The state that a connection's client has set with CLIENT, HELLO, SELECT and SUBSCRIBE.
import Base
import KeyValue
import NIOCore

/// A `CLIENT` or `SELECT` command, which concerns the connection itself.
enum RESPClientRequest {
    case select(KeyDatabase)
    case id
    case info
    case getName
    case setName([UInt8])
    case setLibraryName([UInt8])
    case setLibraryVersion([UInt8])
}

/// The client of one connection.
final class RESPClient {
    /// Unique within the listener, counted from 1.
    let id: UInt64
    private(set) var database: KeyDatabase = .zero
    let connected: UInt64 = MonotonicClock.now()
    private(set) var address: SocketAddress?
    private(set) var subscriptions: RESPSubscriptions = RESPSubscriptions()
    /// Whether `CLIENT KILL` has named the connection.
    var isKilled: Bool = false
    private(set) var name: [UInt8] = []
    private var libraryName: [UInt8] = []
    private var libraryVersion: [UInt8] = []

    init(id: UInt64) {
        self.id = id
    }

    func noteConnected(from address: SocketAddress?) { self.address = address }

    func subscribe(_ kind: RESPSubscriptions.Kind, _ names: [[UInt8]], version: Int) -> RESPReply {
        subscriptions.add(kind, names, version: version)
    }

    func unsubscribe(_ kind: RESPSubscriptions.Kind, _ names: [[UInt8]], version: Int) -> RESPReply {
        subscriptions.remove(kind, names, version: version)
    }

    func rename(to name: [UInt8]) { self.name = name }

    func reset() { (name, database, subscriptions) = ([], .zero, RESPSubscriptions()) }

    /// Carries out the request when the plan is answered: at once, or as a part of EXEC.
    /// - Parameter describe: gives the connection's own part of CLIENT INFO.
    func plan(_ request: RESPClientRequest, describe: () -> RESPClientSummary) -> RESPPlan {
        let summary = if case .info = request { describe() } else { RESPClientSummary() }
        var plan = RESPPlan(steps: []) { _ in self.answer(request, summary) }
        plan.isBarrier = true
        return plan
    }

    /// Fills in what the client has set.
    func completing(_ given: RESPClientSummary) -> RESPClientSummary {
        func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
        var summary = given
        (summary.id, summary.name, summary.database) = (id, text(name), Int(database.rawValue))
        (summary.libraryName, summary.libraryVersion) = (text(libraryName), text(libraryVersion))
        (summary.channels, summary.patterns) = (subscriptions.count(of: .channel), subscriptions.count(of: .pattern))
        return summary
    }

    private func answer(_ request: RESPClientRequest, _ summary: RESPClientSummary) -> RESPReply {
        switch request {
        case .select(let other): database = other
        case .id: return .integer(Int(truncatingIfNeeded: id))
        case .getName: return name.isEmpty ? .null : .bulk(name)
        case .setName(let name): self.name = name
        case .setLibraryName(let name): libraryName = name
        case .setLibraryVersion(let version): libraryVersion = version
        case .info: return .verbatim(Array(completing(summary).line.utf8))
        }
        return .ok
    }

    /// Whether a name is printable ASCII without spaces. Names appear in space-separated lists.
    static func isName(_ bytes: [UInt8]) -> Bool {
        bytes.allSatisfy { $0 > 0x20 && $0 < 0x7f }
    }
}
