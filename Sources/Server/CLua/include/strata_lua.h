// Runs Redis's scripts on Lua 5.1. This part is C because Lua reports errors with longjmp, which must never cross a
// Swift frame. The host's functions return normally and call nothing here.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// An interpreter. One thread uses it at a time. No script can change what a later one sees.
typedef struct strata_lua strata_lua;

typedef struct {
    const void *_Nullable start;
    size_t count;
} strata_lua_bytes;

/// What a script asks of its host.
typedef enum __attribute__((enum_extensibility(closed))) {
    /// Run a command.
    strata_lua_request_command,
    /// Say whether the caller may run a command.
    strata_lua_request_permission,
    /// Give the SHA-1 of the only argument in hexadecimal digits.
    strata_lua_request_digest,
} strata_lua_request;

typedef enum __attribute__((enum_extensibility(closed))) {
    /// The script has a reply, which may be an error.
    strata_lua_end_replied,
    /// The reply says why the text is no Lua.
    strata_lua_end_malformed,
    strata_lua_end_time,
    strata_lua_end_memory,
    /// A function of the host has ended it.
    strata_lua_end_host,
} strata_lua_end;

typedef struct {
    /// Names the text, so that it is compiled once.
    strata_lua_bytes digest;
    strata_lua_bytes text;
    bool only_compiles;
    /// KEYS, and then ARGV.
    const strata_lua_bytes *_Nullable arguments;
    size_t argument_count, key_count;
    /// The version of RESP that the client speaks.
    int version;
    /// What the script may allocate, garbage included. Its reply may be as large again.
    size_t memory_max;
    /// In nanoseconds of CLOCK_MONOTONIC.
    uint64_t deadline;
    void *_Nonnull host;
    /// Answers in RESP of the given version. The bytes stay valid until the next call. A null start ends the script.
    strata_lua_bytes (*_Nonnull ask)(
        void *_Nonnull host, strata_lua_request, const strata_lua_bytes *_Nonnull arguments, size_t count, int version);
    /// Asked about once a millisecond.
    bool (*_Nonnull is_cancelled)(void *_Nonnull host);
} strata_lua_script;

/// Null without memory.
strata_lua *_Nullable strata_lua_open(void);
void strata_lua_close(strata_lua *_Nonnull);

/// - Parameter reply: in RESP; valid until the interpreter's next use.
strata_lua_end strata_lua_run(
    strata_lua *_Nonnull, const strata_lua_script *_Nonnull, strata_lua_bytes *_Nonnull reply);

/// The memory that the interpreter holds. The host may also ask during a run.
size_t strata_lua_memory(const strata_lua *_Nonnull);

/// False if a script was cut off, or has left settings or much memory behind. Such an interpreter can only be closed.
bool strata_lua_is_reusable(const strata_lua *_Nonnull);
