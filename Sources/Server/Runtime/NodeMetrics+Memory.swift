// Memory metrics: the node's budget, the allocators, the store, and log entries in memory. Read on each scrape.
import Cluster
import FrontEndKit
import Glibc
import Memory
import Storage
import StrataNode
import Telemetry

extension NodeMetrics {
    /// Counts the node's memory now. Nil without a `ConnectionGate`, which holds the budget.
    package func memoryReport(of gate: ServiceGate) -> MemoryReport? {
        connections.map { MemoryReport(of: $0.memory, memtableBytes: gate.current?.census.take() ?? 0) }
    }

    func writeBudget(of gate: ServiceGate, to text: inout PrometheusText) {
        guard let budget = connections?.memory, let report = memoryReport(of: gate) else { return }
        text.family("strata_memory_budget_bytes", .gauge, "The memory that the node may use.")
        text.sample("strata_memory_budget_bytes", [], Double(report.totalBytes))
        text.family("strata_memory_used_bytes", .gauge, "Memory by use; uncounted is the rest of the allocated bytes.")
        for (use, bytes) in report.uses { text.sample("strata_memory_used_bytes", [("use", "\(use)")], Double(bytes)) }
        text.sample("strata_memory_used_bytes", [("use", "uncounted")], Double(report.uncountedBytes))
        text.family("strata_memory_limit_bytes", .gauge, "The current memory limit of each use.")
        for use in MemoryBudget.Use.limited {
            text.sample("strata_memory_limit_bytes", [("use", "\(use)")], Double(budget.limitBytes(of: use)))
        }
        text.family("strata_memory_waiting", .gauge, "Requests and reads that wait for memory.")
        for use in MemoryBudget.Use.limited + MemoryBudget.Use.reservations {
            text.sample("strata_memory_waiting", [("use", "\(use)")], Double(budget.waitingCount(for: use)))
        }
        text.family("strata_memory_allocated_bytes", .gauge, "Bytes allocated from malloc and the store's allocator.")
        text.sample("strata_memory_allocated_bytes", [], Double(report.allocatedBytes))
        guard let resident = MemoryReport.residentBytes else { return }
        text.family("strata_memory_resident_bytes", .gauge, "Memory in use, without pages of files.")
        text.sample("strata_memory_resident_bytes", [], Double(resident))
    }

    static func writeMemory(
        _ store: StoreMemory?, groups: [(group: GroupID, status: GroupStatus)], to text: inout PrometheusText
    ) {
        let all = MemoryStatistics.all
        func labels(_ one: MemoryStatistics) -> [PrometheusText.Label] {
            [("allocator", one.allocator.rawValue), ("use", one.use.name)]
        }
        text.family("strata_memory_live_bytes", .gauge, "Memory that an allocator has handed out for a use.")
        for one in all { text.sample("strata_memory_live_bytes", labels(one), Double(one.liveBytes)) }
        text.family(
            "strata_memory_mapped_bytes", .gauge,
            "Address space that an allocator has mapped for a use, including rounding, free chunks and untouched pages."
        )
        for one in all { text.sample("strata_memory_mapped_bytes", labels(one), Double(one.mappedBytes)) }
        if let malloc = MallocStatistics.read() {
            text.family(
                "strata_malloc_bytes", .gauge,
                "Memory of the process's malloc (jemalloc where it is linked): frames, buffers and Swift objects.")
            for (state, bytes) in [
                ("allocated", malloc.allocatedBytes), ("mapped", malloc.mappedBytes),
                ("resident", malloc.residentBytes),
            ] {
                text.sample("strata_malloc_bytes", [("state", state)], Double(bytes))
            }
        }
        if !groups.isEmpty {
            text.family("strata_log_tail_bytes", .gauge, "Bytes of log entries held in memory, of all groups.")
            text.sample("strata_log_tail_bytes", [], Double(groups.reduce(0) { $0 + $1.status.tailBytes }))
        }
        if let store { write(store, to: &text) }
        writeProcess(to: &text)
    }

    private static func write(_ store: StoreMemory, to text: inout PrometheusText) {
        if let budget = store.budgetBytes {
            text.family(
                "strata_store_memory_budget_bytes", .gauge,
                "The memory budget for memtables, cached blocks, indexes and filters together.")
            text.sample("strata_store_memory_budget_bytes", [], Double(budget))
        }
        text.family("strata_store_memory_bytes", .gauge, "The key-value store's memory, by use.")
        for (use, bytes) in [
            ("table", store.tableBytes), ("cache", store.cacheBytes), ("pinned", store.pinnedBytes),
            ("buffer", store.bufferBytes + store.preparedBytes),
        ] {
            text.sample("strata_store_memory_bytes", [("use", use)], Double(bytes))
        }
        text.family("strata_store_cache_capacity_bytes", .gauge, "The part of the budget left for cached blocks.")
        text.sample("strata_store_cache_capacity_bytes", [], Double(store.cacheCapacityBytes))
    }

    private static func writeProcess(to text: inout PrometheusText) {
        var usage = rusage()
        guard getrusage(RUSAGE_SELF.rawValue, &usage) == 0 else { return }
        text.family("strata_process_page_faults_total", .counter, "Page faults; major ones waited for a disk.")
        text.sample("strata_process_page_faults_total", [("kind", "minor")], Double(usage.ru_minflt))
        text.sample("strata_process_page_faults_total", [("kind", "major")], Double(usage.ru_majflt))
    }
}
