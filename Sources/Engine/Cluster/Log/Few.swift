// A list for the parts of a storage request, which nearly always has no element or one. Those need no allocation.

/// A list that stores a single element inline.
enum Few<Element: Sendable>: RandomAccessCollection, Sendable {
    case empty
    case one(Element)
    /// At least two.
    case many([Element])

    var startIndex: Int { 0 }

    @inline(__always) var isEmpty: Bool { if case .empty = self { true } else { false } }

    var endIndex: Int {
        switch self {
        case .empty: 0
        case .one: 1
        case .many(let all): all.count
        }
    }

    subscript(position: Int) -> Element {
        switch self {
        case .one(let only) where position == 0: only
        case .many(let all): all[position]
        default: preconditionFailure("a position lies outside the list")
        }
    }

    /// Moves the elements into `body` in order, and leaves the list empty.
    @inline(__always)
    mutating func moveEach(_ body: (consuming Element) -> Void) {
        switch exchange(&self, with: .empty) {
        case .empty: break
        case .one(let only): body(only)
        case .many(var all): all.moveEach(body)
        }
    }

    mutating func append(_ element: consuming Element) {
        switch exchange(&self, with: .empty) {
        case .empty: self = .one(element)
        case .one(let first): self = .many([first, element])
        case .many(var all):
            all.append(element)
            self = .many(all)
        }
    }
}
