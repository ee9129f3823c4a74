// Finds the tables whose key ranges hold a key. The ranges are plain memory, so a search counts no references. Threads
// that read at once would otherwise contend for those of each table that they pass.
import Base

/// Owns a copy of one table's key range. Unchecked: the bytes never change.
final class TableFence: @unchecked Sendable {
    /// Unsafe: valid while its fence lives. Unchecked: the bytes never change.
    fileprivate struct Bounds: @unchecked Sendable {
        let smallest: UnsafeRawBufferPointer
        let largest: UnsafeRawBufferPointer
        let isLargestExcluded: Bool
    }

    fileprivate let bounds: Bounds

    init(_ table: TableMetadata) {
        func copy(_ key: [UInt8]) -> UnsafeRawBufferPointer {
            let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: key.count, alignment: 1)
            memory.copyBytes(from: key)
            return UnsafeRawBufferPointer(memory)
        }
        bounds = Bounds(
            smallest: copy(table.smallest), largest: copy(table.largest), isLargestExcluded: table.isLargestExcluded)
    }

    deinit {
        bounds.smallest.deallocate()
        bounds.largest.deallocate()
    }
}

/// Sorted runs of tables, in the order in which a read asks them.
struct TableFences: Sendable {
    /// The tables keep `bounds` valid.
    private let tables: [Table]
    private let bounds: [TableFence.Bounds]
    /// Each run's places in both arrays.
    private let runs: [Range<Int>]

    init(runs: [[Table]]) {
        tables = runs.flatMap { $0 }
        bounds = tables.map { $0.fence.bounds }
        var end = 0
        self.runs = runs.map { run in
            end += run.count
            return end - run.count..<end
        }
    }

    /// The next table whose range holds `key`.
    /// - Parameter run: the first run to search; afterwards the one behind the table's.
    func next(covering key: UnsafeRawBufferPointer, from run: inout Int) -> Table? {
        while run < runs.count {
            let places = runs[run]
            run += 1
            let place = places.partitioningIndex {
                !isBeyond(key, end: bounds[$0].largest, isExcluded: bounds[$0].isLargestExcluded)
            }
            if place < places.upperBound, compare(bounds[place].smallest, key) <= 0 { return tables[place] }
        }
        return nil
    }
}
