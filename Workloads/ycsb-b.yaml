# YCSB's core workload B: read mostly, like tags on photos.
# One value stands for YCSB's ten fields of 100 bytes, so an update writes all of them.
name: ycsb-b
workload: kv_b
mix:
  read: 95
  update: 5
distribution: scrambled
keys: 100k
value-size: 1000
