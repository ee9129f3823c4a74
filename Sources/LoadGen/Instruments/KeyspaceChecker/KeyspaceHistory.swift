// The clients' requests on keys with revisions, their answers, and the watchers' events. Times are nanoseconds of one
// clock that never jumps. Every value is written by one request only, so a value names its writer.

/// The input of the ``KeyspaceChecker``.
package struct KeyspaceHistory: Sendable {
    /// A key as it was read.
    package struct Record: Hashable, Sendable {
        package var key: String
        package var value: String
        /// The revision of the last change.
        package var revision: UInt64

        package init(_ key: String, _ value: String, revision: UInt64) {
            self.key = key
            self.value = value
            self.revision = revision
        }
    }

    /// How long a value stays unless it is replaced.
    package enum Lifetime: Hashable, Sendable {
        case forever
        case milliseconds(UInt64)
        case lease(Int64)
    }

    /// A write of one key.
    package struct Write: Hashable, Sendable {
        package var key: String
        /// Nil deletes the key; `expected` is then above 0.
        package var value: String?
        /// The revision that the key must have, 0 if it must be missing; nil for no comparison.
        package var expected: UInt64?
        package var lifetime: Lifetime

        package init(_ key: String, _ value: String?, expected: UInt64? = nil, lifetime: Lifetime = .forever) {
            self.key = key
            self.value = value
            self.expected = expected
            self.lifetime = lifetime
        }
    }

    package enum Request: Hashable, Sendable {
        /// Writes different keys if all comparisons hold, and else reads them.
        case transaction([Write])
        case read([String])
        /// Reads all keys as a range.
        case list
        case grant(lease: Int64, seconds: UInt64)
        case renew(lease: Int64)
        case revoke(lease: Int64)
    }

    package enum Outcome: Hashable, Sendable {
        case done(revision: UInt64)
        /// The answer to a read, or to a transaction whose comparisons failed.
        case found([Record], revision: UInt64)
        case leaseNotFound
        case notApplied
        case unknown
    }

    /// A request, from its first attempt to its answer.
    package struct Call: Hashable, Sendable {
        package var request: Request
        package var outcome: Outcome
        package var start: UInt64
        package var end: UInt64

        package init(_ request: Request, _ outcome: Outcome, start: UInt64, end: UInt64) {
            self.request = request
            self.outcome = outcome
            self.start = start
            self.end = end
        }

        /// The writes of a transaction; none for other requests.
        package var writes: [Write] {
            if case .transaction(let writes) = request { writes } else { [] }
        }
    }

    /// The keys that existed before the first call.
    package var initial: [Record] = []
    package var calls: [Call] = []
    package var watchers: [KeyspaceWatcher] = []
    /// The times in which some node's wall clock was wrong. Keys may expire early or late in them; leases may not.
    package var clockFaults: [ClosedRange<UInt64>] = []
    /// The last read of all keys, after leases and watchers were given time to finish; nil if the cluster failed.
    package var last: (records: [Record], revision: UInt64)?

    package init() {}

    /// The calls and events as tab-separated values, for a person who looks into an anomaly.
    package var table: String {
        var text = "# start, end, request, outcome\n"
        for call in calls { text += "\(call.start)\t\(call.end)\t\(call.request)\t\(call.outcome)\n" }
        for (number, watcher) in watchers.enumerated() {
            for span in watcher.spans {
                text += "# watcher \(number), revisions \(span.revisions): time, revision, key, value\n"
                for event in span.events {
                    text += "\(event.time)\t\(event.revision)\t\(event.key)\t\(event.value ?? "deleted")\n"
                }
            }
        }
        return text
    }
}
