// The verbs of `LoadGen storage`, named as in RocksDB's db_bench, so that one command line can be typed to both.
import ArgumentParser
import LoadCore

/// One measurement, or one step between measurements.
package enum StorageVerb: String, TypedArgument, Sendable {
    case fillseq, fillrandom, overwrite, fillsync
    case readrandom, multireadrandom, readmissing, readseq, seekrandom, readwhilewriting
    case compact, flush, waitforcompaction
    /// Not in db_bench: puts, gets and scans together, for memory under load; see --duration, --rate, --memory-budget.
    case mixed
    /// Not in db_bench: syncs the store's files and drops them from the page cache, so the next verb reads cold.
    case dropcache

    /// Begins with an empty store unless --use-existing-db was given.
    var startsFresh: Bool { [.fillseq, .fillrandom, .fillsync].contains(self) }

    /// Whether the verb needs `LSMStore`: its iterator, its `multiGet` or its compaction.
    var needsOrder: Bool { [.readseq, .seekrandom, .multireadrandom, .compact].contains(self) }

    /// The name of one operation of the verb, for labels.
    var operation: String {
        switch self {
        case .fillseq, .fillrandom, .overwrite, .fillsync: "put"
        case .readrandom, .multireadrandom, .readmissing, .readwhilewriting: "get"
        case .mixed: "mixed"
        case .readseq: "next"
        case .seekrandom: "seek"
        case .compact, .flush, .waitforcompaction, .dropcache: rawValue
        }
    }

    /// Runs once and by itself, whatever --threads and --num say.
    var isSingle: Bool { [.compact, .flush, .waitforcompaction, .dropcache].contains(self) }
}
