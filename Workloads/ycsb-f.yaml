# YCSB's core workload F: read-modify-write, like a database of users.
# One value stands for YCSB's ten fields of 100 bytes, so an update writes all of them.
name: ycsb-f
workload: kv_f
mix:
  read: 50
  modify: 50
distribution: scrambled
keys: 100k
value-size: 1000
