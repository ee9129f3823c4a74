# YCSB's core workload E: short ranges, like the posts of a thread.
# One value stands for YCSB's ten fields of 100 bytes, so an update writes all of them.
name: ycsb-e
workload: kv_e
mix:
  scan: 95
  insert: 5
distribution: scrambled
scan-length: 100
keys: 100k
value-size: 1000
