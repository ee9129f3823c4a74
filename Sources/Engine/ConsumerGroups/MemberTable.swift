// The members of a group with server-side assignment. A command changes a copy of its group, which is then compared
// with the original. Both steps must cost little for each member that the command leaves alone.
import Base

struct MemberTable: Hashable, Sendable {
    /// Copies of a table share their boxes, so one pointer says that a member is unchanged.
    private final class Box: Hashable, Sendable {
        let member: ConsumerMember

        init(_ member: ConsumerMember) { self.member = member }

        static func == (left: Box, right: Box) -> Bool { left === right || left.member == right.member }

        func hash(into hasher: inout Hasher) { hasher.combine(member) }
    }

    /// Sorted by id.
    private var boxes: [Box] = []

    var count: Int { boxes.count }
    var isEmpty: Bool { boxes.isEmpty }
    /// Sorted by id.
    var values: some Collection<ConsumerMember> { boxes.lazy.map(\.member) }

    subscript(id: String) -> ConsumerMember? {
        get { place(of: id).found.map { boxes[$0].member } }
        set {
            assert(newValue?.id ?? id == id, "a member stands under its own id")
            let (found, next) = place(of: id)
            switch (found, newValue) {
            case (let place?, let member?): boxes[place] = Box(member)
            case (let place?, nil): boxes.remove(at: place)
            case (nil, let member?): boxes.insert(Box(member), at: next)
            case (nil, nil): break
            }
        }
    }

    private func place(of id: String) -> (found: Int?, next: Int) {
        let next = boxes.partitioningIndex { $0.member.id >= id }
        return (next < boxes.count && boxes[next].member.id == id ? next : nil, next)
    }

    /// Changes the members for which `change` returns true. It must keep their ids.
    mutating func update(_ change: (inout ConsumerMember) -> Bool) {
        for place in boxes.indices {
            var member = boxes[place].member
            if change(&member) { boxes[place] = Box(member) }
        }
    }

    /// Calls `visit` with the old and the new state of each member. Nil stands for a member that a table lacks.
    /// - Parameter all: if false, it leaves out the members that were not set since `old` was copied.
    func compare(with old: Self, all: Bool, _ visit: (_ old: ConsumerMember?, _ new: ConsumerMember?) -> Void) {
        var (before, after) = (old.boxes[...], boxes[...])
        while let was = before.first, let now = after.first {
            if was === now || was.member.id == now.member.id {
                if all || was !== now { visit(was.member, now.member) }
                before.removeFirst()
                after.removeFirst()
            } else if was.member.id < now.member.id {
                visit(before.removeFirst().member, nil)
            } else {
                visit(nil, after.removeFirst().member)
            }
        }
        for was in before { visit(was.member, nil) }
        for now in after { visit(nil, now.member) }
    }
}
