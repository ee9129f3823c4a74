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
