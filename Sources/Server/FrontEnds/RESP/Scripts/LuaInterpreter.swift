// The Swift side of the interpreter in CLua. Pointers that cross to C are valid for the one call that gets them.
import CLua
import Cluster
import NIOCore

/// The calls that a running script makes into Strata.
protocol ScriptHost: AnyObject {
    /// The reply to a command; nil ends the script.
    func perform(_ command: RESPParser) -> RESPReply?
    /// 1 if the caller may run a command, else 0.
    func permission(for command: RESPParser) -> RESPReply
    var isCancelled: Bool { get }
}

/// One interpreter. Unchecked: one thread has it at a time, and hands it on under a lock.
final class LuaInterpreter: @unchecked Sendable {
    /// How a run has ended.
    enum End {
        case replied([UInt8])
        /// The reply says why the text is not valid Lua.
        case malformed([UInt8])
        case outOfTime, outOfMemory, byHost
    }

    private let handle: OpaquePointer
    private let grant: MemoryGrant
    private var host: (any ScriptHost)?
    private var command: RESPParser = RESPParser()
    /// The host's last answer. C reads it before it asks again, and nothing else touches it meanwhile.
    private var answer: ByteBuffer = ByteBuffer()

    /// Nil without memory.
    init?(memory: MemoryBudget = .unlimited) {
        guard let handle = strata_lua_open() else { return nil }
        self.handle = handle
        grant = MemoryGrant(for: .scripts, in: memory)
    }

    deinit { strata_lua_close(handle) }

    /// The memory that the budget knows of.
    var countedBytes: Int { grant.bytes }

    /// If false, the interpreter must not run another script.
    var isReusable: Bool { strata_lua_is_reusable(handle) }

    /// - Parameters:
    ///   - version: the version of RESP for the reply.
    ///   - deadline: on the monotonic clock.
    func run(
        _ script: Script, _ call: ScriptCall, version: Int, bytesMax: Int, deadline: UInt64, host: any ScriptHost
    ) -> End {
        self.host = host
        defer {
            self.host = nil
            if max(answer.capacity, command.capacityBytes) > RESPLimits.idleBufferBytesMax {
                (answer, command) = (ByteBuffer(), RESPParser())
            }
            countMemory()
        }
        var joined = script.digest
        joined.reserveCapacity(joined.count + call.arguments.reduce(0) { $0 + $1.count })
        for argument in call.arguments { joined.append(contentsOf: argument) }
        var reply = strata_lua_bytes()
        let end = joined.withUnsafeBytes { joined in
            var offset = 0
            func next(_ count: Int) -> strata_lua_bytes {
                defer { offset += count }
                return strata_lua_bytes(start: joined.baseAddress?.advanced(by: offset), count: count)
            }
            let digest = next(script.digest.count)
            return call.arguments.map { next($0.count) }.withUnsafeBufferPointer { arguments in
                script.text[script.start...].withUnsafeBytes { text in
                    var run = strata_lua_script(
                        digest: digest, text: strata_lua_bytes(start: text.baseAddress, count: text.count),
                        only_compiles: call.mode == .onlyLoads, arguments: arguments.baseAddress,
                        argument_count: arguments.count, key_count: call.keyCount, version: Int32(version),
                        memory_max: bytesMax, deadline: deadline, host: Unmanaged.passUnretained(self).toOpaque(),
                        ask: { LuaInterpreter.at($0).answer($1, .init(start: $2, count: $3), version: Int($4)) },
                        is_cancelled: { LuaInterpreter.at($0).checkIn() })
                    return strata_lua_run(handle, &run, &reply)
                }
            }
        }
        return switch end {
        case .replied: .replied(Array(reply.buffer))
        case .malformed: .malformed(Array(reply.buffer))
        case .time: .outOfTime
        case .memory: .outOfMemory
        case .host: .byHost
        }
    }

    /// Runs about once a millisecond. Returns whether the script is cancelled.
    private func checkIn() -> Bool {
        countMemory()
        return host?.isCancelled ?? true
    }

    private func countMemory() {
        let bytes = strata_lua_memory(handle) + answer.capacity + command.capacityBytes
        if abs(bytes - grant.bytes) >= MemoryBudget.smallBytesMax { grant.resize(to: bytes) }
    }

    private static func at(_ address: UnsafeMutableRawPointer) -> LuaInterpreter {
        Unmanaged<LuaInterpreter>.fromOpaque(address).takeUnretainedValue()
    }

    private func answer(
        _ request: strata_lua_request, _ arguments: UnsafeBufferPointer<strata_lua_bytes>, version: Int
    ) -> strata_lua_bytes {
        command.replaceCommand(by: arguments.lazy.map(\.buffer))
        let reply: RESPReply? =
            switch request {
            case .command: host?.perform(command)
            case .permission: host?.permission(for: command)
            case .digest: .bulk(Script.digest(of: command.argument(0)))
            }
        guard let reply else { return strata_lua_bytes() }
        answer.clear()
        reply.write(to: &answer, version: version)
        return answer.withUnsafeReadableBytes { strata_lua_bytes(start: $0.baseAddress, count: $0.count) }
    }
}

extension strata_lua_bytes {
    fileprivate var buffer: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }
}
