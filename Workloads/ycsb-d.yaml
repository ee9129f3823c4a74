# YCSB's core workload D: read latest, like status updates.
# One value stands for YCSB's ten fields of 100 bytes, so an update writes all of them.
name: ycsb-d
workload: kv_d
mix:
  read: 95
  insert: 5
distribution: latest
keys: 100k
value-size: 1000
