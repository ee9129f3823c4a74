# About 10 million updates of 100,000 keys in a compacted topic, as in the changelog of a stream processor.
# Afterwards the last value of each key is read back.
name: changelog
workload: compact
record-keys: 100k
tombstones: 5
record-size: 100
rate: 200k
warmup: 0
duration: 50
