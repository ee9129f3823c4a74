// The records for which a topic refuses a whole batch. Kafka's producers fail only those for good, and report the rest
// as worth a retry. A `RequestError` has only a text, so the records' positions travel in that text.
package import Cluster
import Records

/// Some records of a batch, and what is wrong with them.
package struct RefusedRecords: Hashable, Sendable {
    /// The most refused records that one answer names. The producer learns of further ones with its next attempt.
    static let placesMax: Int = 10_000
    private static let lead: String = "the batch is refused for these of its records, counted from 0: "

    package let places: [Int]
    package let reason: String
    private let kind: RequestError.Invalid

    /// Nil if every record has a key.
    init?(keylessIn batch: RecordBatchView) {
        let reason = "a record has no key, and the topic is compacted; give every record a key"
        self.init(of: batch, .invalidRecord, reason) { $0.key == nil }
    }

    /// Nil if every record has one of these times, or none.
    init?(of batch: RecordBatchView, outside times: ClosedRange<Int64>) {
        let reason =
            "a record's time is outside \(times.lowerBound) to \(times.upperBound); correct the producer's clock, or "
            + "raise message.timestamp.before.max.ms or .after.max.ms"
        self.init(of: batch, .invalidTimestamp, reason) { $0.timestamp != -1 && !times.contains($0.timestamp) }
    }

    private init?(
        of batch: RecordBatchView, _ kind: RequestError.Invalid, _ reason: String, _ isWrong: (Record) -> Bool
    ) {
        // The batch was checked, so it can be read.
        guard var reader = try? batch.readerWithoutHeaders() else { return nil }
        var (places, place): ([Int], Int) = ([], 0)
        while places.count < Self.placesMax, let record = try? reader.next() {
            if isWrong(record) { places.append(place) }
            place += 1
        }
        guard !places.isEmpty else { return nil }
        (self.places, self.reason, self.kind) = (places, reason, kind)
    }

    var error: RequestError {
        .invalid(kind, Self.lead + places.map(String.init).joined(separator: " ") + "; " + reason)
    }

    /// Nil for any other error.
    package init?(_ error: RequestError) {
        guard case .invalid(let kind, let text) = error, text.hasPrefix(Self.lead) else { return nil }
        let rest = text.dropFirst(Self.lead.count)
        let list = rest.prefix { $0 != ";" }
        places = list.split(separator: " ").compactMap { Int($0) }
        (reason, self.kind) = (String(rest[list.endIndex...].dropFirst(2)), kind)
    }
}
