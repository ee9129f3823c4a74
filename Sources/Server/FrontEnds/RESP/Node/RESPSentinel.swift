// The replies of Sentinel's discovery, in the shapes that its clients parse. ``RESPFailover`` decides what they say.
import NIOCore
import ServerConfig

/// This node as the master that a Sentinel would name.
struct RESPSentinel {
    enum Question {
        case address, master, masters
    }

    let address: ListenAddress
    let runID: String
    let otherMembers: Int

    func answer(_ question: Question) -> RESPReply {
        switch question {
        case .address: .array([RESPReply(text: address.host), RESPReply(text: "\(address.port)")])
        case .master: description
        case .masters: .array([description])
        }
    }

    /// The answer of a node that can't serve. Libraries then ask the next node of their list.
    static func refusal(of question: Question, problem: String) -> RESPReply {
        switch question {
        case .address: .nullArray
        case .master: .error("MASTERDOWN \(problem); ask another node")
        case .masters: .array([])
        }
    }

    /// The text of `+switch-master`. Libraries read only the new address, so it stands for the old one too.
    var announcement: String {
        "\(RESPFailover.masterName) \(address.host) \(address.port) \(address.host) \(address.port)"
    }

    private var description: RESPReply {
        let fields = [
            ("name", RESPFailover.masterName), ("ip", address.host), ("port", "\(address.port)"), ("runid", runID),
            ("flags", "master"), ("role-reported", "master"), ("num-slaves", "0"),
            ("num-other-sentinels", "\(otherMembers)"), ("quorum", "\((otherMembers + 1) / 2 + 1)"),
        ]
        return .map(fields.map { ($0, RESPReply(text: $1)) })
    }
}
