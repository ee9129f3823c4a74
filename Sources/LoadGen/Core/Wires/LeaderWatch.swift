// Keeps track of the member that leads the keys. Each member is asked for its role on a thread of its own: once
// a second, and often while the load has trouble.
import Base
import Synchronization

/// Its threads end when nobody uses it any more.
package final class LeaderWatch: Sendable {
    /// Makes the question for one member. The question returns whether the member leads; nil without an answer.
    package typealias Question = @Sendable (_ member: Int) -> () -> Bool?

    private struct Member {
        /// False from a failure of one of its connections until its next answer.
        var isUp: Bool = true
        var isUnanswered: Bool = false
        var answeredAt: UInt64 = 0
    }

    private struct State {
        var members: [Member]
        var leader: Int?
        var leaderSince: UInt64 = 0
        var doubtEnd: UInt64 = 0
    }

    /// The time limit of a question.
    private static let answerSeconds: Double = 1
    private static let pauseNanoseconds: (calm: UInt64, inDoubt: UInt64) = (1_000_000_000, 10_000_000)
    private static let doubtNanoseconds: UInt64 = 1_000_000_000
    /// A member counts as hung if it has not answered this long after another one has taken the lead.
    private static let graceNanoseconds: UInt64 = 100_000_000

    private let state: Mutex<State>
    private let answers: Atomic<Int> = Atomic(0)

    package init(members: Int, leader: Int?, _ question: @escaping Question) {
        state = Mutex(State(members: Array(repeating: Member(), count: members), leader: leader))
        for member in 0..<members {
            WorkerThread(name: "leader") { [weak self] in
                let ask = question(member)
                var askedAt = MonotonicClock.now()
                while let isInDoubt = self?.isInDoubt {
                    if isInDoubt || MonotonicClock.now() >= askedAt + Self.pauseNanoseconds.calm {
                        let leads = ask()
                        self?.note(leads, of: member)
                        askedAt = MonotonicClock.now()
                    }
                    MonotonicClock.sleep(until: MonotonicClock.now() + Self.pauseNanoseconds.inDoubt)
                }
            }
        }
    }

    /// Asks the members of a Strata cluster at their addresses for gRPC.
    package convenience init(_ addresses: [SocketAddress], leader: Int) {
        self.init(members: addresses.count, leader: leader) { member in
            var caller: Caller?
            return {
                caller = caller ?? (try? Caller(Route(.grpc, [addresses[member]])))
                let request = Request.call(path: "/strata.v1.Admin/DescribeNode", message: [])
                let answer = try? caller?.ask(request, seconds: Self.answerSeconds)
                // Field 7 is leads_keys. Unsafe: the bytes are used only during the call.
                return try? answer?.withUnsafeBytes { try ProtobufReader.find(7, in: $0).number != 0 }
            }
        }
    }

    /// Grows whenever ``wanted`` or ``isHung(_:)`` may have changed.
    var version: Int { answers.load(ordering: .relaxed) }

    /// The member to send to; nil while none is known to lead.
    var wanted: Int? { state.withLock { state in state.leader.flatMap { state.members[$0].isUp ? $0 : nil } } }

    /// Whether it is of no use to wait for a member's replies.
    func isHung(_ member: Int) -> Bool {
        state.withLock { state in
            let isOvertaken = state.members[member].answeredAt < state.leaderSince
            return state.members[member].isUnanswered
                || isOvertaken && MonotonicClock.now() > state.leaderSince + Self.graceNanoseconds
        }
    }

    /// The load gets no replies, or is told to try again.
    /// - Parameter member: one whose connection has failed.
    func doubt(_ member: Int? = nil) {
        state.withLock { state in
            state.doubtEnd = MonotonicClock.now() + Self.doubtNanoseconds
            if let member { state.members[member].isUp = false }
        }
    }

    private var isInDoubt: Bool { state.withLock { MonotonicClock.now() < $0.doubtEnd } }

    private func note(_ leads: Bool?, of member: Int) {
        let now = MonotonicClock.now()
        state.withLock { state in
            state.members[member] = Member(isUp: leads != nil, isUnanswered: leads == nil, answeredAt: now)
            if leads == true, state.leader != member {
                (state.leader, state.leaderSince, state.doubtEnd) = (member, now, now + Self.doubtNanoseconds)
            } else if leads == false, state.leader == member {
                (state.leader, state.doubtEnd) = (nil, now + Self.doubtNanoseconds)
            }
        }
        answers.add(1, ordering: .relaxed)
    }
}
