# What a bulk producer does to the p99 of keys, while a leader is killed. The keys run alone for the first third of the
# time. The leader is killed once without the producer, and once beside it.
name: bulk-and-failover
duration: 30m
loads:
  - name: keys
    workload: kv_a
    rate: 500
    keys: 20k
    threshold: [p99<100ms, errors<0.1%]
  - name: bulk
    workload: produce
    start: 33%
    rate: 5k
    record-size: 1KiB
    batch: 500
    topic-setting: {retention.bytes: 67108864, segment.bytes: 16777216}
    threshold: errors<0.1%
faults:
  17%: kill leader
  67%: kill leader
