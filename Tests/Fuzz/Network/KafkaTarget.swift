// What Kafka's clients and brokers send: each version of each request and response. A message that is read must be
// written again, and those bytes must not change in a further round.
import KafkaProtocol
import NIOCore

func kafkaTargets() -> [FuzzTarget] {
    [FuzzTarget(name: "kafka") { mutator in try attemptAnyAPI(&mutator) }]
}

private func attemptAnyAPI(_ mutator: inout Mutator) throws {
    let request: any KafkaRequest.Type = mutator.pick(KafkaAPIKey.allCases).request
    try attempt(request, &mutator)
}

private func attempt<Request: KafkaRequest>(_: Request.Type, _ mutator: inout Mutator) throws {
    let version = mutator.pick(Array(Request.versions))
    let isRequest = mutator.chance(3, in: 4)
    func rewrite(_ bytes: [UInt8]) throws -> [UInt8] {
        let body = ByteBuffer(bytes: bytes)
        if isRequest {
            let request = try KafkaFrame.readRequest(Request.self, version: version, from: body)
            let frame = try? KafkaFrame.request(request, version: version, correlationID: 1, clientID: "")
            return checked(frame, headerBytes: 10)
        }
        let response = try KafkaFrame.readResponse(to: Request.self, version: version, from: body)
        let frame = try? KafkaFrame.response(response, to: Request.self, version: version, correlationID: 1)
        return checked(frame, headerBytes: 4)
    }
    // Bytes that are mostly 0 are often a message, with arrays in arrays.
    let rarity = 2 + mutator.below(8)
    var bytes = (0..<400).map { _ in mutator.chance(1, in: rarity) ? UInt8(1 + mutator.below(3)) : 0 }
    if let message = try? rewrite(bytes) { bytes = message }
    if mutator.chance(3, in: 4), !bytes.isEmpty { mutator.reshape(&bytes, donor: bytes) }
    let written = try rewrite(bytes)
    precondition((try? rewrite(written)) == written, "version \(version) of \(Request.key.name) changes")
}

/// Returns the body of a frame.
private func checked(_ frame: ByteBuffer?, headerBytes: Int) -> [UInt8] {
    guard var frame else { preconditionFailure("a message that was read can't be written") }
    let length = frame.readInteger(as: Int32.self).map { Int($0) }
    precondition(length == frame.readableBytes, "the measured length is wrong")
    return Array(frame.readableBytesView.dropFirst(headerBytes))
}
