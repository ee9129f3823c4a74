// libnghttp2 as Swift sees it.
#pragma once
#include <nghttp2/nghttp2.h>

// Version 1.57 has added this option, and distributions have added it to older ones. It is null where it is missing.
__attribute__((weak)) void nghttp2_option_set_stream_reset_rate_limit(nghttp2_option *, uint64_t, uint64_t);

// Lifts the library's limit on reset streams, if it has one. FloodGuard has the limit that holds with every version.
static inline void strata_nghttp2_lift_reset_limit(nghttp2_option *option) {
    void (*volatile set)(nghttp2_option *, uint64_t, uint64_t) = nghttp2_option_set_stream_reset_rate_limit;
    if (set) set(option, UINT32_MAX, UINT32_MAX);
}

// From version 1.67 on, the library ends a connection after 1,000 "glitches", and counts the DATA of refused calls.
__attribute__((weak)) void nghttp2_option_set_glitch_rate_limit(nghttp2_option *, uint64_t, uint64_t);

// Lifts that limit. A client may have a whole window of DATA under way for each refused call.
static inline void strata_nghttp2_lift_glitch_limit(nghttp2_option *option) {
    void (*volatile set)(nghttp2_option *, uint64_t, uint64_t) = nghttp2_option_set_glitch_rate_limit;
    if (set) set(option, UINT32_MAX, UINT32_MAX);
}

// From version 1.65 on, the oldest stream with data keeps its turn, unless it is "incremental" (RFC 9218).
static inline int strata_nghttp2_needs_incremental_streams(void) { return nghttp2_version(0x014100) != NULL; }

// The library at run time may be newer than its headers, so these have names of our own.
static const int32_t STRATA_NGHTTP2_NO_RFC7540_PRIORITIES = 9;
__attribute__((weak)) int strata_nghttp2_change_priority(nghttp2_session *, int32_t, const void *, int)
    __asm__("nghttp2_session_change_extpri_stream_priority");

// Lets a stream take turns with the others, whatever its client asks for. The session must announce the setting above.
static inline int strata_nghttp2_make_incremental(nghttp2_session *session, int32_t stream) {
    int (*volatile change)(nghttp2_session *, int32_t, const void *, int) = strata_nghttp2_change_priority;
    const struct { uint32_t urgency; int incremental; } priority = {3, 1};
    return change ? change(session, stream, &priority, 1) : 0;
}
