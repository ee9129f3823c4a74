# YCSB's core workload A: update heavy, like a session store.
# One value stands for YCSB's ten fields of 100 bytes, so an update writes all of them.
name: ycsb-a
workload: kv_a
mix:
  read: 50
  update: 50
distribution: scrambled
keys: 100k
value-size: 1000
