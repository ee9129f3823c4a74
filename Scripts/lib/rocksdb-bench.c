// The verbs of `LoadGen storage` on RocksDB's C API, for a release library that comes without db_bench. It takes
// db_bench's options and prints its lines. Keys and values are made as in Sources/LoadGen/Storage/StorageKeys.swift.
// One thread runs the verbs in order on one new store. Scripts/install-peers builds it, and defines VERSION.
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { KEY_BYTES_MAX = 4096, VALUES_BYTES = 1 << 20, CHUNK_BYTES = 100, BOTTOMMOST_FORCE_OPTIMIZED = 3 };

enum { STEP_BITS = 7, STEPS = 1 << STEP_BITS, BUCKETS = 64 * STEPS };

// Nanoseconds, in STEPS buckets for each power of two.
typedef struct {
    uint64_t counts[BUCKETS], longest;
} Histogram;

// What one thread does in one verb.
typedef struct {
    uint64_t random, operations, found;
    // NULL unless writes are timed.
    Histogram *times;
} Tally;

static char **arguments;
static rocksdb_t *db;
static rocksdb_readoptions_t *read_options;
static rocksdb_writeoptions_t *write_options;
static uint64_t keys, reads, writes, key_bytes, value_bytes;
static char values[VALUES_BYTES + CHUNK_BYTES];
static atomic_bool readers_done;

static void fail(const char *what, const char *detail) {
    fprintf(stderr, "rocksdb-bench: %s%s\n", what, detail);
    exit(1);
}

static void check(const char *error) {
    if (error) fail("RocksDB: ", error);
}

// The text behind `--name=`, or NULL.
static const char *option(const char *name) {
    size_t length = strlen(name);
    for (char **word = arguments; *word; word++) {
        if (!strncmp(*word, "--", 2) && !strncmp(*word + 2, name, length) && (*word)[2 + length] == '=') {
            return *word + 3 + length;
        }
    }
    return NULL;
}

static uint64_t number(const char *name, uint64_t usual) {
    const char *text = option(name);
    if (!text) return usual;
    char *end;
    errno = 0;
    uint64_t value = strtoull(text, &end, 10);
    if (errno || end == text || *end || *text == '-') fail("a whole number must follow --", name);
    return value;
}

static uint64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * UINT64_C(1000000000) + time.tv_nsec;
}

static void record(Histogram *times, uint64_t nanoseconds) {
    int shift = 63 - __builtin_clzll(nanoseconds | STEPS) - STEP_BITS;
    times->counts[shift * STEPS + (nanoseconds >> shift)]++;
    if (nanoseconds > times->longest) times->longest = nanoseconds;
}

// SplitMix64.
static uint64_t next_random(uint64_t *state) {
    uint64_t bits = *state += UINT64_C(0x9E3779B97F4A7C15);
    bits = (bits ^ bits >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
    bits = (bits ^ bits >> 27) * UINT64_C(0x94D049BB133111EB);
    return bits ^ bits >> 31;
}

static uint64_t random_key(Tally *tally) { return (unsigned __int128)next_random(&tally->random) * keys >> 64; }

static void set_key(char *key, uint64_t index) {
    uint64_t big = htobe64(index);
    memcpy(key, &big, sizeof big);
}

// Each chunk has two equal halves.
static void make_values(uint64_t seed) {
    for (size_t start = 0; start < VALUES_BYTES; start += CHUNK_BYTES) {
        for (size_t place = start; place < start + CHUNK_BYTES / 2; place++) {
            values[place] = values[place + CHUNK_BYTES / 2] = 0x20 + next_random(&seed) % 0x5F;
        }
    }
}

// Sizes come from the command line. The rest follows "Setup Options and Basic Tuning" in RocksDB's wiki, and db_bench's
// choice of cache. Indexes and filters stay in memory beside the cache, which is the fastest setting.
static void open_store(const char *folder) {
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_block_size(table, number("block_size", 4096));
    rocksdb_block_based_options_set_filter_policy(
        table, rocksdb_filterpolicy_create_bloom_full(number("bloom_bits", 10)));
    uint64_t cache_bytes = number("cache_size", 256 << 20);
    if (cache_bytes == 0) {
        rocksdb_block_based_options_set_no_block_cache(table, 1);
    } else {
        rocksdb_block_based_options_set_block_cache(table, rocksdb_cache_create_hyper_clock(cache_bytes, 0));
    }
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_options_set_create_if_missing(options, 1);
    rocksdb_options_set_error_if_exists(options, 1);
    rocksdb_options_set_compression(options, rocksdb_no_compression);
    rocksdb_options_set_write_buffer_size(options, number("write_buffer_size", 64 << 20));
    rocksdb_options_set_max_write_buffer_number(options, number("max_write_buffer_number", 3));
    rocksdb_options_set_target_file_size_base(options, number("target_file_size_base", 64 << 20));
    rocksdb_options_set_max_bytes_for_level_base(options, number("max_bytes_for_level_base", 256 << 20));
    rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 1);
    rocksdb_options_set_max_background_jobs(options, number("max_background_jobs", 2));
    rocksdb_options_set_bytes_per_sync(options, 1 << 20);
    rocksdb_options_set_max_open_files(options, -1);
    char *error = NULL;
    db = rocksdb_open(options, folder, &error);
    check(error);
    read_options = rocksdb_readoptions_create();
    write_options = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(write_options, number("disable_wal", 0));
    rocksdb_writeoptions_set_sync(write_options, number("sync", 0));
}

// Puts `count` keys, or fewer if the readers are done first.
static void put(Tally *tally, uint64_t count, bool is_ordered) {
    char key[KEY_BYTES_MAX], *error = NULL;
    memset(key, '0', sizeof key);
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    uint64_t last = now();
    for (size_t place = 0; tally->operations < count && !readers_done; place += value_bytes) {
        if (place + value_bytes > VALUES_BYTES) place = 0;
        set_key(key, is_ordered ? tally->operations % keys : random_key(tally));
        rocksdb_writebatch_clear(batch);
        rocksdb_writebatch_put(batch, key, key_bytes, values + place, value_bytes);
        rocksdb_write(db, write_options, batch, &error);
        check(error);
        if (tally->times) {
            uint64_t time = now();
            record(tally->times, time - last);
            last = time;
        }
        tally->operations++;
    }
    rocksdb_writebatch_destroy(batch);
}

static void check_value(size_t bytes) {
    if (bytes != value_bytes) fail("a value of another size came back than was written", "");
}

// Reads without a copy. Keys of another length than `key_bytes` are missing.
static void get(Tally *tally, size_t length) {
    char key[KEY_BYTES_MAX], *error = NULL;
    memset(key, '0', sizeof key);
    for (; tally->operations < reads; tally->operations++) {
        set_key(key, random_key(tally));
        rocksdb_pinnableslice_t *value = rocksdb_get_pinned(db, read_options, key, length, &error);
        check(error);
        if (!value) continue;
        size_t bytes;
        rocksdb_pinnableslice_value(value, &bytes);
        check_value(bytes);
        rocksdb_pinnableslice_destroy(value);
        tally->found++;
    }
}

static void close_iterator(rocksdb_iterator_t *entries) {
    char *error = NULL;
    rocksdb_iter_get_error(entries, &error);
    check(error);
    rocksdb_iter_destroy(entries);
}

static void read_in_order(Tally *tally) {
    rocksdb_iterator_t *entries = rocksdb_create_iterator(db, read_options);
    for (rocksdb_iter_seek_to_first(entries); rocksdb_iter_valid(entries) && tally->operations < reads;
         rocksdb_iter_next(entries)) {
        check_value(rocksdb_iter_value_slice(entries).size);
        tally->found = ++tally->operations;
    }
    close_iterator(entries);
}

// Opens a new iterator for each seek, as db_bench does.
static void seek(Tally *tally) {
    char key[KEY_BYTES_MAX];
    memset(key, '0', sizeof key);
    for (; tally->operations < reads; tally->operations++) {
        set_key(key, random_key(tally));
        rocksdb_iterator_t *entries = rocksdb_create_iterator(db, read_options);
        rocksdb_iter_seek(entries, key, key_bytes);
        if (rocksdb_iter_valid(entries)) {
            rocksdb_slice_t found = rocksdb_iter_key_slice(entries);
            tally->found += found.size == key_bytes && !memcmp(found.data, key, key_bytes);
        }
        close_iterator(entries);
    }
}

static void *write_beside(void *tally) {
    put(tally, UINT64_MAX, false);
    return NULL;
}

static void read_while_writing(Tally *tally) {
    Tally writes_done = {.random = next_random(&tally->random)};
    pthread_t writer;
    if (pthread_create(&writer, NULL, write_beside, &writes_done)) fail("can't start a thread", "");
    get(tally, key_bytes);
    readers_done = true;
    pthread_join(writer, NULL);
    readers_done = false;
}

// Runs a verb that counts as one operation.
static void maintain(const char *verb, Tally *tally) {
    char *error = NULL;
    if (!strcmp(verb, "flush")) {
        rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
        rocksdb_flush(db, options, &error);
        rocksdb_flushoptions_destroy(options);
    } else if (!strcmp(verb, "waitforcompaction")) {
        rocksdb_wait_for_compact_options_t *options = rocksdb_wait_for_compact_options_create();
        rocksdb_wait_for_compact(db, options, &error);
        rocksdb_wait_for_compact_options_destroy(options);
    } else if (!strcmp(verb, "compact")) {
        rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
        rocksdb_compactoptions_set_bottommost_level_compaction(options, BOTTOMMOST_FORCE_OPTIMIZED);
        rocksdb_compact_range_opt(db, options, NULL, 0, NULL, 0);
        rocksdb_compactoptions_destroy(options);
    } else {
        fail("there is no verb ", verb);
    }
    check(error);
    tally->operations = 1;
}

static void print_tail(const Histogram *times, uint64_t count) {
    size_t bucket = BUCKETS - 1;
    for (uint64_t beyond = times->counts[bucket]; bucket > 0 && beyond <= count / 10000;) {
        beyond += times->counts[--bucket];
    }
    int shift = bucket < 2 * STEPS ? 0 : bucket / STEPS - 1;
    uint64_t least = (uint64_t)(bucket - shift * STEPS) << shift;
    printf("Microseconds per write:\nMax: %.2f\nPercentiles: P99.99: %.2f\n", times->longest / 1e3, least / 1e3);
}

static void run(const char *verb, uint64_t seed) {
    bool is_write = !strcmp(verb, "fillseq") || !strcmp(verb, "fillrandom") || !strcmp(verb, "overwrite") ||
                    !strcmp(verb, "fillsync");
    Histogram times = {0};
    Tally tally = {.random = seed, .times = is_write && number("histogram", 0) ? &times : NULL};
    if (!strcmp(verb, "fillsync") && !number("sync", 0)) fail("fillsync needs --sync=1", "");
    uint64_t start = now();
    if (is_write) put(&tally, writes, !strcmp(verb, "fillseq"));
    else if (!strcmp(verb, "readrandom")) get(&tally, key_bytes);
    else if (!strcmp(verb, "readmissing")) get(&tally, key_bytes + 1);
    else if (!strcmp(verb, "readseq")) read_in_order(&tally);
    else if (!strcmp(verb, "seekrandom")) seek(&tally);
    else if (!strcmp(verb, "readwhilewriting")) read_while_writing(&tally);
    else maintain(verb, &tally);
    uint64_t nanoseconds = now() - start, operations = tally.operations ? tally.operations : 1;
    printf("%-12s : %11.3f micros/op %.0f ops/sec %.3f seconds %" PRIu64 " operations; (%" PRIu64 " found)\n", verb,
           nanoseconds / 1e3 / operations, operations * 1e9 / nanoseconds, nanoseconds / 1e9, tally.operations,
           tally.found);
    if (tally.times) print_tail(tally.times, tally.operations);
}

int main(int count, char **words) {
    arguments = words;
    if (count == 2 && !strcmp(words[1], "--version")) {
        puts("RocksDB " VERSION " by rocksdb-bench");
        return 0;
    }
    if (!option("db") || !option("benchmarks")) fail("give --db=NEW_FOLDER and --benchmarks=VERB,VERB", "");
    keys = number("num", 1000000);
    reads = number("reads", keys);
    writes = number("writes", keys);
    key_bytes = number("key_size", 16);
    value_bytes = number("value_size", 100);
    if (keys == 0 || key_bytes < 8 || key_bytes >= KEY_BYTES_MAX || value_bytes > VALUES_BYTES) {
        fail("--num must be above 0, --key_size from 8 to 4095, and --value_size at most 1 MiB", "");
    }
    uint64_t seed = number("seed", 1);
    make_values(seed);
    open_store(option("db"));
    char *verbs = strdup(option("benchmarks"));
    for (char *verb; (verb = strsep(&verbs, ","));) run(verb, next_random(&seed));
    rocksdb_close(db);
    return 0;
}
