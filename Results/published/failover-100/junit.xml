<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="20261225T022351Z-299397e-failover-posix-arena-4g" tests="15" failures="0" errors="0" time="217.661">
    <testcase classname="loadgen.failover" name="run_complete"><system-out>complete</system-out></testcase>
    <testcase classname="loadgen.failover" name="release_build"><system-out>LoadGen was built for release</system-out></testcase>
    <testcase classname="loadgen.failover" name="sessions_applied_once"><system-out>increments in sessions: 10678 acknowledged, 0 unknown, 0 refused, lost: 0, applied twice: 0</system-out></testcase>
    <testcase classname="loadgen.failover" name="sessions_leave_no_doubt"><system-out>increments in sessions: 10678 acknowledged, 0 unknown, 0 refused, lost: 0, applied twice: 0</system-out></testcase>
    <testcase classname="loadgen.failover" name="history_linearizable"><system-out>20 214 operations on contended keys</system-out></testcase>
    <testcase classname="loadgen.failover" name="failover_gap_measured"><system-out>a gap that outlasts its trial is only a lower bound</system-out></testcase>
    <testcase classname="loadgen.failover" name="failover_errors"><system-out>no write was refused for good</system-out></testcase>
    <testcase classname="loadgen.failover" name="generator_on_time"><system-out>warning: open-loop writes began p99 11.7 ms late</system-out></testcase>
    <testcase classname="loadgen.failover" name="record_log_consistent"><system-out>record log: 79 930 acknowledged, 0 refused, 0 unknown (0 stored), 2 987 864 reads: no anomaly</system-out></testcase>
    <testcase classname="loadgen.failover" name="acknowledged_writes_present"><system-out>0 lost, 0 corrupt of 204586 keys and 0 records</system-out></testcase>
    <testcase classname="loadgen.failover" name="no_duplicate_records"><system-out>0 records appear twice</system-out></testcase>
    <testcase classname="loadgen.failover" name="no_other_load"><system-out>0.0 % of the processors worked for other programs, at worst (the start)</system-out></testcase>
    <testcase classname="loadgen.failover" name="no_steal"><system-out>warning: 4.6 % of the processors went to other guests of the host, at worst (failover)</system-out></testcase>
    <testcase classname="loadgen.failover" name="no_memory_pressure"><system-out>0.0 % of the time somebody waited for memory, at worst (the start)</system-out></testcase>
    <testcase classname="loadgen.failover" name="steady_processor"><system-out>1.0 % between the fastest and the slowest processor, at worst (the start)</system-out></testcase>
  </testsuite>
</testsuites>
