// jemalloc returns freed pages to the kernel only during later calls of the same arena. A process that falls idle after
// a peak therefore keeps them, unless jemalloc's background thread runs (`background_thread` in jemalloc(3)).
internal import CJemalloc

/// jemalloc's background thread, which returns freed pages within about ten seconds. It sleeps while there are none.
package enum MallocPurging {
    /// Whether the thread runs.
    package static var isRunning: Bool {
        var isOn = false
        var size = MemoryLayout<Bool>.size
        return mallctl("background_thread", &isOn, &size, nil, 0) == 0 && isOn
    }

    /// Starts one thread for all arenas. Does nothing if it runs already, or if jemalloc was built without it.
    package static func start() {
        guard !isRunning else { return }
        var threads = 1
        _ = mallctl("max_background_threads", nil, nil, &threads, MemoryLayout<Int>.size)
        var isOn = true
        _ = mallctl("background_thread", nil, nil, &isOn, MemoryLayout<Bool>.size)
    }
}
