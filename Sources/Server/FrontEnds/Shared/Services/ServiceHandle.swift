// A front end's way to one of the node's services. The listeners start before the node does, because peers must reach
// it to form the cluster, and probes must get an answer meanwhile. So a front end can't be given the service itself.
package import Cluster
public import Synchronization

/// A service that exists once the node runs. Until then every call fails as unavailable, which tells the client that
/// nothing was written. The handle keeps the service when it first finds it, and takes no lock.
@usableFromInline
package final class ServiceHandle<Service: Sendable>: Sendable {
    @usableFromInline
    final class Found: Sendable {
        @usableFromInline let service: Service

        init(_ service: Service) { self.service = service }
    }

    @usableFromInline let found: AtomicLazyReference<Found> = AtomicLazyReference()
    private let find: @Sendable () -> Result<Service, RequestError>

    /// - Parameter find: returns the service, or why it is not there yet.
    package init(find: @escaping @Sendable () -> Result<Service, RequestError>) { self.find = find }

    /// The service, or why it is not there yet.
    package var result: Result<Service, RequestError> {
        if let known = found.load() { return .success(known.service) }
        return find().map { found.storeIfNil(Found($0)).service }
    }

    /// Nil until the node runs. It is inlinable because Kafka's Produce reads it for each batch.
    @inlinable package var current: Service? { found.load()?.service ?? lookUp() }

    @usableFromInline func lookUp() -> Service? { try? result.get() }

    /// Returns the handle of a part of the service.
    package func map<Part>(_ part: @escaping @Sendable (Service) -> Part) -> ServiceHandle<Part> {
        ServiceHandle<Part> { self.result.map(part) }
    }

    /// Calls the service, and waits for its answer or for the deadline.
    /// - Parameters:
    ///   - end: ends the wait early.
    ///   - start: must hand its callback to the service.
    package func call<Value: Sendable>(
        _ kind: PendingRequests.Kind, within milliseconds: Int64 = PendingRequests.defaultMilliseconds,
        until end: StreamEnd? = nil,
        _ start: (Service, @escaping @Sendable (Result<Value, RequestError>) -> Void) -> Void
    ) async -> Result<Value, RequestError> {
        await PendingRequests.shared.run(kind, within: milliseconds, until: end) { answer in
            switch result {
            case .success(let service): start(service, answer)
            case .failure(let error): answer(.failure(error))
            }
        }
    }
}
