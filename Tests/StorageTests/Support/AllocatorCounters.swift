// Asks jemalloc and glibc themselves how many bytes they have handed out. Swift's Glibc module declares neither
// function, so both are looked up by name.
import Glibc
import Memory

/// The bytes in use: for jemalloc those of this thread, for the system's allocator those of the process.
func allocatedBytes(_ kind: AllocatorKind) throws -> Int {
    kind == .jemalloc
        ? try jemallocCounter("thread.allocated") - jemallocCounter("thread.deallocated") : try glibcBytes()
}

private func jemallocCounter(_ name: StaticString) throws -> Int {
    typealias Mallctl =
        @convention(c) (
            UnsafePointer<UInt8>, UnsafeMutablePointer<Int>, UnsafeMutablePointer<Int>, UnsafeRawPointer?, Int
        )
        -> Int32
    // unsafe: the signature is that of jemalloc(3).
    let mallctl = unsafeBitCast(dlsym(nil, "mallctl"), to: Mallctl?.self)
    var (value, size) = (0, MemoryLayout<Int>.size)
    guard mallctl?(name.utf8Start, &value, &size, nil, 0) == 0 else { throw NoCounter(name: "\(name)") }
    return value
}

private func glibcBytes() throws -> Int {
    typealias MallocInfo = @convention(c) (Int32, UnsafeMutableRawPointer) -> Int32
    // unsafe: the signature is that of malloc_info(3).
    let mallocInfo = unsafeBitCast(dlsym(nil, "malloc_info"), to: MallocInfo?.self)
    let text = UnsafeMutablePointer<CChar>.allocate(capacity: 64 << 10)
    defer { text.deallocate() }
    guard let mallocInfo, let stream = fmemopen(text, 64 << 10, "w") else { throw NoCounter(name: "malloc_info") }
    _ = mallocInfo(0, stream)
    fclose(stream)
    /// The last element of a kind is the sum over all heaps.
    func size(_ element: String) throws -> Int {
        var last: UnsafeMutablePointer<CChar>?
        while let found = strstr(last?.successor() ?? text, element) { last = found }
        guard let last, let quote = strstr(last, "size=\"") else { throw NoCounter(name: element) }
        return strtol(quote + 6, nil, 10)
    }
    return try size("<system type=\"current\"") - size("<total type=\"fast\"") - size("<total type=\"rest\"")
}

private struct NoCounter: Error {
    let name: String
}
