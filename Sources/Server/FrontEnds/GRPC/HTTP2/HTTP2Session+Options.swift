// The options of libnghttp2 that all sessions share, and the settings that a session announces.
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

    static let needsIncrementalStreams: Bool = strata_nghttp2_needs_incremental_streams() != 0

    static func settings(within limits: HTTP2Limits) -> [nghttp2_settings_entry] {
        var settings: [nghttp2_settings_entry] = [
            (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, limits.streamWindowBytes),
            (NGHTTP2_SETTINGS_MAX_FRAME_SIZE, GRPCServerSettings.frameBytesMax),
            (NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HeaderBlock.bytesMax),
            (NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPCServerSettings.callsMax),
        ].map { nghttp2_settings_entry(settings_id: Int32($0.0.rawValue), value: UInt32($0.1)) }
        if needsIncrementalStreams {
            settings.append(nghttp2_settings_entry(settings_id: STRATA_NGHTTP2_NO_RFC7540_PRIORITIES, value: 1))
        }
        return settings
    }
}
