// The options of libnghttp2 that all sessions share.
import CNghttp2

extension HTTP2Session {
    static func makeOptions() -> OpaquePointer? {
        var options: OpaquePointer?
        let result = nghttp2_option_new(&options)
        precondition(result == 0, "no memory for HTTP/2's options")
        nghttp2_option_set_no_auto_window_update(options, 1)
        nghttp2_option_set_no_closed_streams(options, 1)
        // Its rules for HTTP refuse the `:authority` that some of etcd's clients send, and calls without one.
        nghttp2_option_set_no_http_messaging(options, 1)
        strata_nghttp2_lift_reset_limit(options)
        strata_nghttp2_lift_glitch_limit(options)
        return options
    }
}
