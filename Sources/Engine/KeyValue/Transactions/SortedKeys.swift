// A set of keys in ascending order. It is a list of short sorted arrays, so a change moves few keys.
import Base

struct SortedKeys {
    private static let keysPerLeaf: Int = 256

    /// The sorted arrays. None of them is empty.
    private var leaves: [[[UInt8]]] = []

    /// The first key that is not before `key`; with `isAfter`, the first one after it.
    func first(from key: [UInt8], isAfter: Bool = false) -> [UInt8]? {
        let (leaf, place) = position {
            isAfter ? key.lexicographicallyPrecedes($0) : !$0.lexicographicallyPrecedes(key)
        }
        return leaf < leaves.count ? leaves[leaf][place] : nil
    }

    /// Adds a key that the set lacks.
    mutating func insert(_ key: [UInt8]) {
        guard !leaves.isEmpty else { return leaves.append([key]) }
        var (leaf, place) = position { key.lexicographicallyPrecedes($0) }
        if leaf == leaves.count { (leaf, place) = (leaf - 1, leaves[leaf - 1].count) }
        leaves[leaf].insert(key, at: place)
        guard leaves[leaf].count > Self.keysPerLeaf else { return }
        leaves.insert(Array(leaves[leaf].suffix(Self.keysPerLeaf / 2)), at: leaf + 1)
        leaves[leaf].removeLast(Self.keysPerLeaf / 2)
    }

    /// Removes a key that the set has.
    mutating func remove(_ key: [UInt8]) {
        let (leaf, place) = position { !$0.lexicographicallyPrecedes(key) }
        assert(leaves[leaf][place] == key, "only a key of the set is removed")
        leaves[leaf].remove(at: place)
        if leaves[leaf].isEmpty { leaves.remove(at: leaf) }
    }

    private func position(ofFirst isReached: ([UInt8]) -> Bool) -> (leaf: Int, place: Int) {
        let leaf = leaves.partitioningIndex { isReached($0[$0.count - 1]) }
        return (leaf, leaf < leaves.count ? leaves[leaf].partitioningIndex(isReached) : 0)
    }
}
