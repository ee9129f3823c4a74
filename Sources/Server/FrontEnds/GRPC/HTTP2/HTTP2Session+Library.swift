// How libnghttp2 finds its session in a callback, and where it gets its memory. A callback must never outlive the call
// of the session that has run the library.
import CNghttp2

extension HTTP2Session {
    /// Runs `body` with the session whose library calls back. That session is running, so it needs no retain.
    @inline(__always)  // no closure is made for a callback
    static func withOwner<Value>(_ pointer: UnsafeMutableRawPointer?, _ body: (HTTP2Session) -> Value) -> Value {
        Unmanaged<HTTP2Session>.fromOpaque(pointer.unsafelyUnwrapped)._withUnsafeGuaranteedRef(body)
    }

    /// Like `withOwner`, for an event. It stops the library once the connection is refused.
    @inline(__always)
    static func handleEvent(_ pointer: UnsafeMutableRawPointer?, _ body: (HTTP2Session) -> Void) -> Int32 {
        withOwner(pointer) { session in
            if !session.isRefused { body(session) }
            return session.isRefused ? NGHTTP2_ERR_CALLBACK_FAILURE.rawValue : 0
        }
    }

    /// A closed session keeps no block, because it may be deleted on any thread.
    static func makeAllocator(for this: UnsafeMutableRawPointer) -> nghttp2_mem {
        nghttp2_mem(
            mem_user_data: this,
            malloc: { bytes, this in HTTP2Session.withOwner(this) { $0.spares.allocate(bytes: bytes) } },
            free: { block, this in
                HTTP2Session.withOwner(this) {
                    if $0.isRefused { HTTP2Spares.free(block) } else { $0.spares.recycle(block) }
                }
            },
            calloc: { count, bytes, this in
                let block = HTTP2Session.withOwner(this) { $0.spares.allocate(bytes: count * bytes) }
                block?.initializeMemory(as: UInt8.self, repeating: 0, count: count * bytes)
                return block
            }, realloc: { block, bytes, _ in HTTP2Spares.reallocate(block, bytes: bytes) })
    }
}
