// Periodically logs the requests that the node could not serve, over all protocols, and the idle state that it has
// evicted. It uses existing counters, so it adds no cost to requests. The reasons for refusals are in nearby log
// lines and in the clients' answers.
import Base
package import FrontEndKit
package import Logging
import ServiceLifecycle

package struct RefusalReport: Service {
    static let interval = Duration.seconds(10)

    package let requests: RequestMetrics
    let logger: Logger

    package init(requests: RequestMetrics, logger: Logger) {
        self.requests = requests
        self.logger = logger
    }

    package func run() async throws {
        try? await cancelWhenGracefulShutdown {
            var (before, evictedBefore) = (requests.unserved, [String: UInt64]())
            while true {
                try await Task.sleep(for: Self.interval)
                let now = requests.unserved
                if let message = Self.message(before, now) {
                    logger.warning("requests could not be served", metadata: ["requests": "\(message)"])
                }
                let evicted = Dictionary(uniqueKeysWithValues: Eviction.allCases.map { ($0.rawValue, $0.total) })
                if let message = Self.message(evictedBefore, evicted) {
                    logger.notice(
                        "idle state was evicted because a limit was reached", metadata: ["evicted": "\(message)"])
                }
                (before, evictedBefore) = (now, evicted)
            }
        }
    }

    /// Describes the increase, as "12 Put over http, 3 Produce over grpc"; nil if there is none.
    package static func message(_ before: [String: UInt64], _ now: [String: UInt64]) -> String? {
        let new = now.map { (name: $0.key, count: $0.value - min($0.value, before[$0.key] ?? 0)) }
            .filter { $0.count > 0 }
            .sorted { ($1.count, $0.name) < ($0.count, $1.name) }
        return new.isEmpty ? nil : new.map { "\($0.count) \($0.name)" }.joined(separator: ", ")
    }
}
