<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="20261225T022332Z-299397e-sweep-posix-arena-ht" tests="9" failures="0" errors="0" time="14.593">
    <testcase classname="loadgen.sweep" name="run_complete"><system-out>complete</system-out></testcase>
    <testcase classname="loadgen.sweep" name="release_build"><system-out>LoadGen was built for release</system-out></testcase>
    <testcase classname="loadgen.sweep" name="generator_on_time"><system-out>warning: operations began p99 3.56 ms late, which is part of their response time: the true rate may be higher</system-out></testcase>
    <testcase classname="loadgen.sweep" name="acknowledged_writes_present"><system-out>0 lost, 0 corrupt of 18693 keys and 0 records</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_duplicate_records"><system-out>0 records appear twice</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_other_load"><system-out>0.9 % of the processors worked for other programs, at worst (1 250/s)</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_steal"><system-out>warning: 5.0 % of the processors went to other guests of the host, at worst (2 000/s)</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_memory_pressure"><system-out>0.0 % of the time somebody waited for memory, at worst (the start)</system-out></testcase>
    <testcase classname="loadgen.sweep" name="steady_processor"><system-out>2.2 % between the fastest and the slowest processor, at worst (1 500/s)</system-out></testcase>
  </testsuite>
</testsuites>
