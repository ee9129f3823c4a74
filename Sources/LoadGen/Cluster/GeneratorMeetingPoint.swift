// How several generators begin together: they meet through the cluster that they load. Each adds one to a counter and
// waits until all have done so, which also tells how far their clocks are apart.
import Base
package import LabKit
package import LoadCore
import StrataClient

/// Where a generator meets the others.
package struct GeneratorMeetingPoint: Hashable, Sendable {
    /// Identifies one joint run of the generators. Each run needs a new name.
    package var name: String
    /// The number of generators that meet.
    package var generators: Int

    package static let generatorsMax = 256
    private static let secondsMax = 300.0
    private static let pause = Duration.milliseconds(5)

    /// - Parameter text: `<name>/<generators>`.
    package init(parsing text: String) throws(LoadGenError) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty, let count = Int(parts[1]), (2...Self.generatorsMax).contains(count)
        else {
            throw .usage("'\(text)' is not a valid --meet; write a run name and the number of generators: monday/4")
        }
        (name, generators) = (String(parts[0]), count)
    }

    /// Blocks the main thread until all generators have arrived. If an expected generator fails here, it tries to
    /// delete the meeting's keys, so that those still waiting fail too.
    /// - Parameter first: called if this generator arrived first. It must then remove the meeting's keys later.
    package func meet(
        _ endpoints: [String], first: () throws(LoadGenError) -> Void
    ) throws(LoadGenError) -> GeneratorMeeting {
        var isLate = false
        do throws(LoadGenError) {
            let place = try Blocking.run {
                try await withStrataClient(endpoints) { try await $0.increment(Self.countKey(name)) }
            }
            isLate = place > Int64(generators)
            guard !isLate else {
                throw .cluster("\(generators) generators have met as \(name) before: use another name")
            }
            if place == 1 { try first() }
            return try Blocking.run {
                try await withStrataClient(endpoints) { try await wait($0, place: place) }
            }
        } catch {
            // A late generator must not clear the keys: the others may still be polling them.
            if !isLate {
                try? Blocking.run { try await withStrataClient(endpoints) { try await Self.clear(name, $0) } }
            }
            throw error
        }
    }

    private func wait(_ client: StrataClient, place: Int64) async throws -> GeneratorMeeting {
        var id: String?
        if place == 1 {
            let own = String(UInt64.random(in: .min ... .max), radix: 16)
            try await client.put(Self.idKey(name), Array(own.utf8), isIdempotent: true)
            id = own
        }
        let deadline = MonotonicClock.now() + UInt64(Self.secondsMax * 1e9)
        while MonotonicClock.now() < deadline {
            try Interruption.check()
            if id == nil { id = try await client.get(Self.idKey(name)).map { String(decoding: $0, as: UTF8.self) } }
            let count = try await client.get(Self.countKey(name)).flatMap { Int64(String(decoding: $0, as: UTF8.self)) }
            guard let count, count >= place else {
                throw LoadGenError.cluster("another generator of \(name) has given up; its own output says why")
            }
            if let id, count >= Int64(generators) {
                return GeneratorMeeting(
                    id: id, name: name, generators: generators, metMilliseconds: WallTime.now().milliseconds)
            }
            try await Task.sleep(for: Self.pause)
        }
        throw LoadGenError.cluster(
            "not all \(generators) generators came within \(NumberText.fixed(Self.secondsMax, 0)) s")
    }

    // MARK: keys

    /// The key that counts arrivals.
    private static func countKey(_ name: String) -> [UInt8] { Array("loadgen-meeting-\(name)".utf8) }
    /// The key of the id that the first generator chose. Names have no slash, so it can't collide with a count key.
    private static func idKey(_ name: String) -> [UInt8] { Array("loadgen-meeting-\(name)/id".utf8) }

    /// Deletes the meeting's keys, if they exist.
    static func clear(_ name: String, _ client: StrataClient) async throws {
        // Delete the count last: while it exists, no new meeting can pick up the old id.
        for key in [idKey(name), countKey(name)] { try await client.delete(key, isIdempotent: true) }
    }
}
