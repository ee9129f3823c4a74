// The values of `--meet` and `--meet-at`.
import Foundation
package import LoadCore
import StrataClient

/// Where a generator meets the others.
package struct GeneratorMeetingPoint: Hashable, Sendable {
    /// Identifies one joint run of the generators. Each run needs a new name.
    package var name: String
    /// The number of generators that meet.
    package var generators: Int
    /// A shared folder, or the address of a node of Strata; nil for the cluster under load.
    package var place: String?

    package static let generatorsMax = 256

    /// - Parameter text: `<name>/<generators>`.
    package init(parsing text: String) throws(LoadGenError) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty, let count = Int(parts[1]), (2...Self.generatorsMax).contains(count)
        else {
            throw .usage("'\(text)' is not a valid --meet; write a run name and the number of generators: monday/4")
        }
        (name, generators) = (String(parts[0]), count)
    }

    /// - Parameter place: a folder that exists, or an address.
    package mutating func move(to place: String) throws(LoadGenError) {
        let isFolder = FileManager.default.fileExists(atPath: place + "/.")
        guard isFolder || !place.contains("/") && (try? SocketAddress(parsing: place)) != nil else {
            throw .usage("--meet-at: '\(place)' is neither a folder that exists nor the host:port of a node")
        }
        self.place = isFolder ? place + "/" : place
    }

    /// - Parameter endpoints: those of the cluster under load, if that is Strata.
    package func board(endpoints: [String]) throws(LoadGenError) -> Board {
        guard let place else {
            return .keys(try ClusterAccess.current.connect(endpoints, options: ClientOptions()), meeting: name)
        }
        if place.contains("/") { return .folder(place, meeting: name) }
        // The credentials of the command line are meant for the system under load.
        let access = try ClusterAccess(arguments: [], environment: ProcessInfo.processInfo.environment)
        return .keys(try access.connect([place], options: ClientOptions()), meeting: name)
    }
}
