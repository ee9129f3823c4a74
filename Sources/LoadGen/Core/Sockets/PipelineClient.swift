// Sends RESP commands to one node as a pipeline, and waits for their replies. It is for checks, not for load. It never
// sends a command twice, and never mistakes a late reply for that of a later command.
import Base

/// One connection, which is opened again after a failure. It blocks its thread.
package struct PipelineClient: ~Copyable {
    private let address: SocketAddress
    private let connections: ConnectionSet = ConnectionSet([Connection(.resp)], host: SystemHost())

    package init(_ address: SocketAddress) { self.address = address }

    /// - Returns: the value of each command's reply, or the first value of an array; nil for an error or a missing key.
    ///   The list is shorter if the connection breaks or the time is over.
    package func ask(_ commands: [[String]], seconds: Double) -> [String?] {
        let deadline = MonotonicClock.now() + UInt64(seconds * 1e9)
        var values: [String?] = []
        var isAlive = connections[0].state == .open ? send(commands) : connections.connect(0, to: address)
        while isAlive, values.count < commands.count, MonotonicClock.now() < deadline {
            guard connections.wait(until: deadline) else { continue }
            switch connections.handle(0) {
            case .nothing: break
            case .opened: isAlive = send(commands)
            case .received(let isOpen): isAlive = parse(into: &values) && isOpen
            case .broken: isAlive = false
            }
        }
        if !isAlive || values.count != commands.count { connections.close(0) }
        return values
    }

    private func send(_ commands: [[String]]) -> Bool {
        connections[0].write(commands.flatMap { PeerRequest.resp(words: $0).bytes })
        return connections.send(0)
    }

    /// Consumes the complete replies. Returns false if the bytes are not a valid reply.
    private func parse(into values: inout [String?]) -> Bool {
        while true {
            let bytes = connections[0].received
            let isArray = bytes.first == UInt8(ascii: "*")
            switch isArray ? RESPParser.array(bytes) : RESPParser.parse(bytes) {
            case .incomplete: return true
            case .malformed: return false
            case .reply(let reply):
                var first = reply
                if isArray, case .reply(let element) = RESPParser.parse(reply.payload) { first = element }
                let isValue = first.kind == .bulk || first.kind == .integer
                values.append(isValue ? String(decoding: first.payload, as: UTF8.self) : nil)
                connections[0].consume(bytes: reply.byteCount)
            }
        }
    }
}
