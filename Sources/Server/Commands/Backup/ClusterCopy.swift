// Copies all groups of a running cluster, in the order of a `BackupPlan`. Any replica can send a group, so a copy fails
// only if none does for a while. A backup that fails removes the files that it has written, and nothing else.
import Broker
import Cluster
import FileIO
import Raft
import ServerConfig
import StrataClient
import StrataNode
import UserInput

final class ClusterCopy {
    /// How long the copy of a group is retried after all nodes have failed once.
    private static let timeout = Duration.seconds(30)
    /// The least number of times that each node is asked. Retention or a move can end a long copy more than once.
    private static let roundsMin = 5
    private static let pause = Duration.milliseconds(250)
    /// How long a node may take to show that it is not frozen. After this time the backup asks another node.
    private static let probeTimeout = Duration.seconds(3)

    private let client: StrataClient
    private let folder: BackupFolder
    private let progress: BackupProgress?
    private let copier: GroupCopier
    private let keepInterval: Duration
    private var plan = BackupPlan()
    /// Nil while the cluster has no transactions.
    private var cut: BackupCut?
    private var copied: [GroupID: BackupManifest.Group] = [:]
    /// By address: whether the node sent the last copy that it was asked for.
    private var hasServed: [String: Bool] = [:]
    /// The members that an endpoint has reported. They are asked if no endpoint can send the controller.
    private var reportedMembers: [String] = []

    init(
        client: StrataClient, folder: BackupFolder, progress: BackupProgress? = nil,
        keepInterval: Duration = BackupCut.keepInterval
    ) {
        copier = GroupCopier(client: client, folder: folder, progress: progress)
        self.keepInterval = keepInterval
        self.client = client
        self.progress = progress
        self.folder = folder
    }

    func run() async throws -> BackupManifest {
        var begun: [BackupPlan.Part] = []
        do {
            while let part = plan.next() {
                if let coordinators = plan.coordinatorsToCut(from: part) {
                    begun += coordinators
                    try await copy(coordinators: coordinators)
                } else {
                    begun.append(part)
                    try await copy(part)
                }
                progress?.note(copiedGroups: copied.count, of: plan.groupCount)
            }
            try await cut?.confirm(tryingFor: Self.timeout)
            await releaseCut()
            copied = copied.filter { plan.exists($0.key) }
            // Remove the folders of deleted partitions. A new partition may have reused such a folder's name.
            for name in Set(begun.map(\.name)).subtracting(copied.values.map(\.name)) {
                try folder.fileSystem.removeTree(folder.folder(of: name))
            }
            return try folder.finish(copied.sorted { $0.key < $1.key }.map(\.value))
        } catch {
            await releaseCut()
            // Empty the folder for the next attempt. If this fails, that attempt names the file that is in the way.
            for part in begun { try? folder.fileSystem.removeTree(folder.folder(of: part.name)) }
            throw error
        }
    }

    /// Copies a group, unless its topic is deleted meanwhile.
    private func copy(_ part: BackupPlan.Part) async throws {
        var deadline: ContinuousClock.Instant?
        var rounds = 0
        while plan.exists(part.group) {
            try cut?.check()
            let failures = try await askEachNode(for: part)
            if failures.isEmpty { return }
            rounds += 1
            let end = deadline ?? .now + Self.timeout
            deadline = end
            guard failures.contains(where: { $0.code == .unavailable }), rounds < Self.roundsMin || .now < end else {
                let reasons = failures.map(\.description).joined(separator: "; ")
                throw CommandError.failed(
                    "\(part.name) could not be copied, so there is no backup: \(reasons); see "
                        + "\(ProgramName.server) cluster status")
            }
            try await Task.sleep(for: Self.pause)
            if part != .controller {
                // The group may have moved, or be gone.
                try await copy(.controller)
            } else if plan.members.isEmpty {
                // A node that is cut off still knows its peers. If it does not answer, the next round reports that.
                reportedMembers = (try? await client.members()) ?? reportedMembers
            }
        }
    }

    /// Asks one node after the other, until one sends the group.
    /// - Returns: why each node failed; nothing if the group was copied.
    private func askEachNode(for part: BackupPlan.Part) async throws -> [ClientError] {
        var failures: [ClientError] = []
        for address in sources(of: part) {
            try Task.checkCancellation()
            do {
                if hasServed[address] != true { try await probe(address) }
                let group = try await copier.copy(
                    part, from: address, before: part == .controller ? 0 : cut?.number ?? 0)
                if part == .controller { plan.learn(try state(in: group)) }
                (copied[part.group], hasServed[address]) = (group, true)
                return []
            } catch let error as ClientError where !error.deniesAccess {
                hasServed[address] = false
                failures.append(error)
            }
        }
        return failures
    }

    /// The addresses to ask for a group. Addresses that have failed come last.
    private func sources(of part: BackupPlan.Part) -> [String] {
        // A single node's stored address may not work from this machine. A member may be reachable only as an endpoint.
        let holders = plan.holders(of: part.group).filter { plan.members != [$0] }.map(\.address)
        let all = part == .controller ? client.endpoints + holders + reportedMembers : holders + client.endpoints
        var seen: Set<String> = []
        let sources = all.filter { seen.insert($0).inserted }
        return sources.filter { hasServed[$0] != false } + sources.filter { hasServed[$0] == false }
    }

    /// Throws if the node is silent. A copy can't detect that: it may take long to begin, and a frozen node still
    /// accepts connections. Once a connection works, the client's pings notice silence.
    private func probe(_ address: String) async throws {
        let deadline = ContinuousClock.now + Self.probeTimeout
        do {
            _ = try await client.describeNode(at: address, within: Self.probeTimeout)
        } catch let refusal as ClientError {
            throw refusal
        } catch {
            // The copy reports any other failure better.
            if .now >= deadline { throw ClientError(.unavailable, "\(address) does not answer") }
        }
    }

    private func state(in controller: BackupManifest.Group) throws -> ControllerState {
        let path = "\(folder.folder(of: controller.name))/\(controller.files.first?.name ?? "")"
        let bytes = try folder.fileSystem.readFile(path, bytesMax: ControllerSnapshot.bytesMax)
        return try ControllerSnapshot(encoded: bytes ?? [], from: path).state
    }
}

// MARK: the cut

extension ClusterCopy {
    private struct SourceFailure: Error {
        let address: String
        let error: any Error
    }

    /// The pause between two attempts at a cut, in which commits can proceed.
    private static let cutPause: Duration = .seconds(1)

    /// Makes a cut and copies the coordinators at it. Each attempt has a new cut.
    private func copy(coordinators: [BackupPlan.Part]) async throws {
        let deadline = ContinuousClock.now + Self.timeout
        for round in 1... {
            // Any node can perform the steps of a cut.
            let addresses = sources(of: .controller)
            let address = addresses.first { hasServed[$0] != false } ?? addresses[round % addresses.count]
            do {
                let sources = try await coordinatorSources(coordinators, round: round)
                try await hold(at: address, else: addresses.filter { $0 != address })
                do {
                    return try await copyHeld(sources)
                } catch let failure as SourceFailure {
                    hasServed[failure.address] = false
                    throw failure.error
                }
            } catch let error as ClientError where !error.deniesAccess {
                await releaseCut()
                guard error.code == .unavailable, round < Self.roundsMin || .now < deadline else {
                    throw CommandError.failed(
                        "the coordinators could not be copied between two commits, so there is no backup: \(error); "
                            + "see \(ProgramName.server) cluster status")
                }
            }
            try await Task.sleep(for: Self.cutPause)
        }
    }

    /// Finds a node for each coordinator, so that no silent or cut-off one is asked while commits wait. The leader is
    /// preferred, then nodes that have already sent a copy. Among equally ranked nodes, the order rotates each round.
    private func coordinatorSources(
        _ coordinators: [BackupPlan.Part], round: Int
    ) async throws -> [(part: BackupPlan.Part, address: String)] {
        var answers: [String: Bool] = [:]
        var found: [(part: BackupPlan.Part, address: String)] = []
        let led = round > 1 ? nil : try? await client.topics([TopicRecord.consumerGroups]).first?.partitions
        for part in coordinators {
            let holders = plan.holders(of: part.group).filter { plan.members != [$0] }.map(\.address)
            let leader = led?.first { part.name.hasSuffix("-\($0.partition)") }?.leader
            let first = (round - 1) % max(holders.count, 1)
            let ranked = (holders[first...] + holders[..<first]).sorted { one, other in
                rank(of: one, leader: leader) < rank(of: other, leader: leader)
            }
            // An endpoint may be the only way to a member.
            for address in ranked + client.endpoints {
                if answers[address] == nil { answers[address] = try await isAnswering(address) }
                guard answers[address] == true else { continue }
                found.append((part, address))
                break
            }
            guard found.last?.part == part else { throw ClientError(.unavailable, "no node with \(part.name) answers") }
        }
        return found
    }

    private func rank(of address: String, leader: String?) -> Int {
        hasServed[address] == false ? 3 : address == leader ? 0 : hasServed[address] == true ? 1 : 2
    }

    private func isAnswering(_ address: String) async throws -> Bool {
        do {
            _ = try await time(at: address)
            return true
        } catch let error as ClientError where !error.deniesAccess {
            hasServed[address] = false
            return false
        }
    }

    private func hold(at address: String, else others: [String]) async throws {
        do {
            let cut = BackupCut(
                unixMilliseconds: try await time(at: address), addresses: [address] + others, client: client,
                keepInterval: keepInterval)
            self.cut = cut
            try await cut.hold(at: address)
        } catch {
            hasServed[address] = false
            throw error
        }
    }

    /// Commits wait only until every copy has begun, however long the files take to arrive.
    private func copyHeld(_ coordinators: [(part: BackupPlan.Part, address: String)]) async throws {
        let (begun, signal) = AsyncThrowingStream<GroupID, any Error>.makeStream()
        try await withThrowingTaskGroup(of: (GroupID, BackupManifest.Group).self) { [copier] tasks in
            for (part, address) in coordinators {
                tasks.addTask {
                    do {
                        let group = try await copier.copy(part, from: address, before: 0) { signal.yield(part.group) }
                        signal.yield(part.group)
                        return (part.group, group)
                    } catch {
                        let failure = SourceFailure(address: address, error: error)
                        signal.finish(throwing: failure)
                        throw failure
                    }
                }
            }
            var waiting = Set(coordinators.map(\.part.group))
            for try await group in begun {
                waiting.remove(group)
                if waiting.isEmpty { signal.finish() }
            }
            try Task.checkCancellation()
            try await cut?.endHold()
            for try await (id, group) in tasks { copied[id] = group }
        }
    }

    /// A node's clock. Cuts are numbered by time, and a machine with a wrong clock must not block later backups.
    private func time(at address: String) async throws -> Int64 {
        do {
            return try await client.describeNode(at: address, within: Self.probeTimeout).timeMilliseconds
        } catch let refusal as ClientError {
            throw refusal
        } catch {
            throw ClientError(.unavailable, "\(address) does not answer")
        }
    }

    private func releaseCut() async {
        await cut?.release()
        cut = nil
    }
}

extension ClientError {
    /// Whether every other node would refuse too.
    fileprivate var deniesAccess: Bool { code == .unauthenticated || code == .permissionDenied }
}
