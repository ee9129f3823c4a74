// Single requests on keys, for tests of the engine that have no event loop. They go straight to the engine, so they
// have no deadline, no chain and no wait for memory. The server goes through its request layer instead.
package import Cluster

@testable package import KeyValue

extension ReplicatedKeyValue {
    /// Runs on a thread of the engine, or inside the call.
    package typealias Completion<Value> = @Sendable (Result<Value, RequestError>) -> Void

    /// Stores a value, without a session.
    package func put(key: [UInt8], value: [UInt8], completion: @escaping Completion<UInt64>) {
        write(.put(key: key, value: value), session: nil, completion: completion)
    }

    /// Removes a key, without a session.
    package func delete(key: [UInt8], completion: @escaping Completion<UInt64>) {
        write(.delete(key: key), session: nil, completion: completion)
    }

    /// Changes a key. With a `session`, a retry is applied only once.
    package func write(_ write: KeyValueWrite, session: WriteSequence?, completion: @escaping Completion<UInt64>) {
        propose(.write(write, session: session), completion)
    }

    /// Opens a session without an owner, and completes with its client number.
    package func openSession(completion: @escaping Completion<UInt64>) { propose(.openSession(), completion) }

    /// Reads a key; nil if it does not exist. It never reads inside the call, so a completion may begin the next read.
    package func get(key: [UInt8], consistency: ReadConsistency, completion: @escaping Completion<[UInt8]?>) {
        if let error = KeyValueLimits.check(key: key) { return completion(.failure(error)) }
        // This spares the closure's allocation, which the checks of cost would count.
        if confirmAtOnce(consistency) { return readConfirmed(key, completion) }
        afterConfirming(consistency, orFail: completion) { [self] in readConfirmed(key, completion) }
    }

    /// Performs a request about keys with revisions. A read is linearizable.
    package func perform(_ request: KeyspaceRequest, completion: @escaping Completion<KeyspaceAnswer>) {
        if let refusal = refusal(of: request) { return completion(.success(refusal)) }
        guard request.canWrite else {
            return afterConfirming(.linearizable, orFail: completion) { [self] in
                if let answer = answerInMemory(request) { return completion(.success(answer)) }
                read(request, unless: { false }, completion: completion)
            }
        }
        propose(requests: [request]) { [self] results in
            guard case .success(let answer) = results[0], let lease = request.lease(endedIn: answer) else {
                return completion(results[0])
            }
            finishEnd(ofLease: lease, answer, completion: completion)
        }
    }

    private func readConfirmed(_ key: [UInt8], _ completion: @escaping Completion<[UInt8]?>) {
        let isAccepted = blocking.offer { [self] in
            var found: [UInt8]?
            // The buffers are only read during the calls.
            let isKnown = key.withUnsafeBytes { withValueInMemory(of: $0) { found = $0.map { Array($0) } } }
            if isKnown { completion(.success(found)) } else { read([key], bytesMax: .max) { completion($0[0]) } }
        }
        if !isAccepted { completion(.failure(.tooManyReads)) }
    }

    /// Proposes a write that no entry defers.
    private func propose(_ operation: KeyOperation, _ completion: @escaping Completion<UInt64>) {
        var writes = KeyValueWrites()
        do throws(RequestError) {
            try writes.append(operation)
        } catch {
            return completion(.failure(error))
        }
        propose(writes.drain()) { _, answer in completion(answer.answer(at: 0).result) }
    }
}
