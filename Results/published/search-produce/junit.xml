<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="20261225T022256Z-299397e-search-posix-arena-kz" tests="9" failures="0" errors="0" time="34.463">
    <testcase classname="loadgen.search" name="run_complete"><system-out>complete</system-out></testcase>
    <testcase classname="loadgen.search" name="release_build"><system-out>LoadGen was built for release</system-out></testcase>
    <testcase classname="loadgen.search" name="generator_on_time"><system-out>operations began p99 0.710 ms late, which is part of their response time: the true rate may be higher</system-out></testcase>
    <testcase classname="loadgen.search" name="acknowledged_writes_present"><system-out>0 lost, 0 corrupt of 0 keys and 518000 records</system-out></testcase>
    <testcase classname="loadgen.search" name="no_duplicate_records"><system-out>0 records appear twice</system-out></testcase>
    <testcase classname="loadgen.search" name="no_other_load"><system-out>0.8 % of the processors worked for other programs, at worst (17 500/s)</system-out></testcase>
    <testcase classname="loadgen.search" name="no_steal"><system-out>0.2 % of the processors went to other guests of the host, at worst (20 000/s)</system-out></testcase>
    <testcase classname="loadgen.search" name="no_memory_pressure"><system-out>0.0 % of the time somebody waited for memory, at worst (10 000/s)</system-out></testcase>
    <testcase classname="loadgen.search" name="steady_processor"><system-out>warning: 11.4 % between the fastest and the slowest processor, at worst (18 300/s)</system-out></testcase>
  </testsuite>
</testsuites>
