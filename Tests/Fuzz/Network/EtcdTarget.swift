// Requests of etcd's API, as the front end reads them from the wire. What it accepts must fit the store's log.
import Base
import FrontEndKit
import KeyValue
import ServerConfig

@testable import EtcdFrontEnd

func etcdTargets() -> [FuzzTarget] {
    [
        FuzzTarget(name: "etcd-requests") { mutator in
            var (method, bytes) = mutator.pick(etcdRequests)
            mutator.reshape(&bytes, donor: mutator.pick(etcdRequests).1)
            let operation = try method.operation(for: bytes, settings: EtcdSettings())
            guard case .keyspace(let request, _, _)? = operation else { return }
            precondition(KeyspaceRequest.decode(request.encoded[...]) == request, "a request that changes in the log")
            _ = (request.problem, request.accesses)
        }
    ]
}

private let etcdRequests: [(EtcdMethod, [UInt8])] = {
    func field(_ number: UInt8, _ content: [UInt8]) -> [UInt8] {
        var writer = ProtobufWriter()
        writer.write(number, bytes: content)
        return writer.bytes
    }
    let (key, end) = (field(1, [0x61]), field(2, [0x63]))
    let minusOne: [UInt8] = [UInt8](repeating: 0xFF, count: 9) + [1]
    let options: [UInt8] = [0x18, 5, 0x20, 2, 0x28, 2, 0x30, 3, 0x38, 1, 0x50, 9, 0x58, 3, 0x68]
    let range: [UInt8] = [key, end, options, minusOne].flatMap { $0 }
    let put: [UInt8] = [field(1, [0x7A]), field(2, [1, 2]), [0x18, 7, 0x20, 1]].flatMap { $0 }
    let compare: [UInt8] = [[0x08, 1, 0x10, 2], field(3, [0x61]), [0x30], minusOne, [0x82, 4, 1, 0]].flatMap { $0 }
    let inner: [UInt8] = field(1, compare) + field(2, field(2, put)) + field(3, field(3, key + end))
    let outer: [UInt8] = field(2, field(1, range)) + field(2, field(4, inner)) + field(2, field(3, key))
    return [
        (.range, range), (.put, put), (.deleteRange, key + end), (.txn, inner), (.txn, outer), (.compact, [0x08, 2]),
        (.leaseGrant, [0x08, 60, 0x10] + minusOne), (.leaseTimeToLive, [0x08, 7, 0x10, 1]),
    ]
}()
