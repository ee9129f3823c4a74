<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="20261225T025948Z-299397e-sweep-posix-arena-ru" tests="9" failures="0" errors="0" time="23.390">
    <testcase classname="loadgen.sweep" name="run_complete"><system-out>complete</system-out></testcase>
    <testcase classname="loadgen.sweep" name="release_build"><system-out>LoadGen was built for release</system-out></testcase>
    <testcase classname="loadgen.sweep" name="generator_on_time"><system-out>operations began p99 0.838 ms late, which is part of their response time: the true rate may be higher</system-out></testcase>
    <testcase classname="loadgen.sweep" name="acknowledged_writes_present"><system-out>0 lost, 0 corrupt of 0 keys and 1655000 records</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_duplicate_records"><system-out>0 records appear twice</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_other_load"><system-out>2.5 % of the processors worked for other programs, at worst (20 000/s)</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_steal"><system-out>warning: 8.2 % of the processors went to other guests of the host, at worst (160 000/s)</system-out></testcase>
    <testcase classname="loadgen.sweep" name="no_memory_pressure"><system-out>0.0 % of the time somebody waited for memory, at worst (the start)</system-out></testcase>
    <testcase classname="loadgen.sweep" name="steady_processor"><system-out>3.0 % between the fastest and the slowest processor, at worst (60 000/s)</system-out></testcase>
  </testsuite>
</testsuites>
