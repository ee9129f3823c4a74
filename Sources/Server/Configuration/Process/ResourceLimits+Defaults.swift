// The defaults of the settings that follow from the memory and the processors that the server may use.
import Foundation
import ProcessLimits

extension ResourceLimits {
    /// The minimum of `memory`. The program itself needs a large part of it.
    static let memoryBytesMin: Int = 64 << 20
    /// The least memory for the key-value store, and its default without a limit.
    static let storeBytesMin = 16 << 20
    private static let storeBytesUnlimited: UInt64 = 512 << 20

    /// The default of `store.memory`. The rest is for requests, logs, and the page cache, which a limit includes.
    var storeBytes: Int {
        max(Self.storeBytesMin, Int(memoryLimitBytes.map { $0 / 4 } ?? min(Self.storeBytesUnlimited, machineBytes / 4)))
    }

    /// The default of `threads`. SwiftNIO's own environment variable overrides the count of processors.
    ///
    /// One processor is left to the log writers and the kernel, because one busy loop costs less than two half-idle
    /// ones.
    /// - Parameter takesAll: uses all processors. HTTP needs that, because its codecs keep a loop busy. Peers that
    ///   share the loops of gRPC's clients need it too, so that one loop can read heartbeats while another is busy.
    func eventLoops(takesAll: Bool) -> Int {
        let asked = ProcessInfo.processInfo.environment["NIO_SINGLETON_GROUP_LOOP_COUNT"].flatMap { Int($0) }
        return min(max(1, asked ?? (takesAll ? processors : processors - 1)), 1024)
    }
}
