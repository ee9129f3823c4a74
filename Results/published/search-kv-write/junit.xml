<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="20261225T022223Z-299397e-search-posix-arena-tx" tests="10" failures="0" errors="0" time="32.282">
    <testcase classname="loadgen.search" name="run_complete"><system-out>complete</system-out></testcase>
    <testcase classname="loadgen.search" name="release_build"><system-out>LoadGen was built for release</system-out></testcase>
    <testcase classname="loadgen.search" name="no_compaction_debt"><system-out>compaction debt went from 0.0 to 0.0 MB</system-out></testcase>
    <testcase classname="loadgen.search" name="generator_on_time"><system-out>warning: operations began p99 2.77 ms late, which is part of their response time: the true rate may be higher</system-out></testcase>
    <testcase classname="loadgen.search" name="acknowledged_writes_present"><system-out>0 lost, 0 corrupt of 49067 keys and 0 records</system-out></testcase>
    <testcase classname="loadgen.search" name="no_duplicate_records"><system-out>0 records appear twice</system-out></testcase>
    <testcase classname="loadgen.search" name="no_other_load"><system-out>0.8 % of the processors worked for other programs, at worst (2 000/s)</system-out></testcase>
    <testcase classname="loadgen.search" name="no_steal"><system-out>warning: 3.8 % of the processors went to other guests of the host, at worst (2 000/s)</system-out></testcase>
    <testcase classname="loadgen.search" name="no_memory_pressure"><system-out>0.0 % of the time somebody waited for memory, at worst (the start)</system-out></testcase>
    <testcase classname="loadgen.search" name="steady_processor"><system-out>warning: 8.5 % between the fastest and the slowest processor, at worst (2 000/s)</system-out></testcase>
  </testsuite>
</testsuites>
