// jemalloc's options for a node. It reads them before any Swift runs, and then MALLOC_CONF, which can change each.
//
// A node has over thirty threads, and most of them are nearly idle. By default each caches up to 200 freed blocks of
// every size up to 32 KiB, and there are four arenas for each processor, each with partly used pages of its own.
// These options save a sixth of a lightly loaded node's anonymous memory. Small blocks, which are nearly all
// allocations, still come from the thread's cache without a lock.
const char *malloc_conf = "narenas:4,tcache_max:2048,tcache_nslots_small_min:8,lg_tcache_nslots_mul:0";
