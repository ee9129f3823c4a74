# A cache: mostly reads of popular keys, values of many sizes, and writes that expire.
name: cache
workload: kv_b
mix:
  read: 90
  update: 10
distribution: zipf
keys: 100k
value-size: 100..4KiB
ttl: 30s
