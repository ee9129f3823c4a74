# Reads of keys that are neither in the store's cache nor in the kernel's, as when the data is far larger than memory.
name: cold-reads
workload: kv_read
distribution: uniform
keys: 100k
value-size: 1KiB
clients: 128
page-cache: cold
