// A whole node without sockets: a request on its way through host, Raft, log and state machine to its answer.
import KeyCalls
import KeyValue
import StrataNode

private let value = [UInt8](repeating: 0x5A, count: 100)

let nodePaths = [
    HotPath(name: "node-put", count: 1000) {
        let lone = try VirtualCluster()
        return { number in
            lone.answer { node, answer in
                node.keyValue.put(key: Array("key\(number)".utf8), value: value) { answer.take($0) }
            }
        }
    },
    HotPath(name: "node-get", count: 1000) {
        let lone = try VirtualCluster()
        let key = Array("key".utf8)
        lone.answer { node, answer in node.keyValue.put(key: key, value: value) { answer.take($0) } }
        return { _ in
            lone.answer { node, answer in node.keyValue.get(key: key, consistency: .linearizable) { answer.take($0) } }
        }
    },
]
