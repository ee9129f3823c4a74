// The state that a connection's client has set with CLIENT, HELLO and SELECT.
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
    private var name: [UInt8] = []
    private var libraryName: [UInt8] = []
    private var libraryVersion: [UInt8] = []

    init(id: UInt64) {
        self.id = id
    }

    func rename(to name: [UInt8]) { self.name = name }

    func reset() { (name, database) = ([], .zero) }

    /// Carries out the request when the plan is answered: at once, or as a part of EXEC.
    func plan(_ request: RESPClientRequest, version: Int, channel: (any Channel)?) -> RESPPlan {
        var plan = RESPPlan(steps: []) { _ in self.answer(request, version: version, channel: channel) }
        plan.isBarrier = true
        return plan
    }

    private func answer(_ request: RESPClientRequest, version: Int, channel: (any Channel)?) -> RESPReply {
        switch request {
        case .select(let other): database = other
        case .id: return .integer(Int(truncatingIfNeeded: id))
        case .getName: return name.isEmpty ? .null : .bulk(name)
        case .setName(let name): self.name = name
        case .setLibraryName(let name): libraryName = name
        case .setLibraryVersion(let version): libraryVersion = version
        case .info:
            func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
            func text(_ address: NIOCore.SocketAddress?) -> String {
                guard let address, let ip = address.ipAddress, let port = address.port else { return "" }
                return address.protocol == .inet6 ? "[\(ip)]:\(port)" : "\(ip):\(port)"
            }
            let fields = [
                "id=\(id)", "addr=\(text(channel?.remoteAddress))", "laddr=\(text(channel?.localAddress))",
                "name=\(text(name))", "db=\(database.rawValue)", "resp=\(version)",
                "lib-name=\(text(libraryName))", "lib-ver=\(text(libraryVersion))",
            ]
            return .verbatim(Array((fields.joined(separator: " ") + "\n").utf8))
        }
        return .ok
    }

    /// Whether a name is printable ASCII without spaces. Names appear in space-separated lists.
    static func isName(_ bytes: [UInt8]) -> Bool {
        bytes.allSatisfy { $0 > 0x20 && $0 < 0x7f }
    }
}
