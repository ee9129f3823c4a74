# After the OpenMessaging Benchmark's 1-topic-100-partitions-1kb: each record is timed until its reader has it.
# The original runs for 15 minutes: add --duration 15m.
name: omb-1kb-100
workload: deliver
topics: 1
partitions: 100
record-size: 1KiB
rate: 50k
