# YCSB's core workload C: read only, like a cache of user profiles.
# One value stands for YCSB's ten fields of 100 bytes, so an update writes all of them.
name: ycsb-c
workload: kv_c
mix:
  read: 100
distribution: scrambled
keys: 100k
value-size: 1000
