// The three formats of traces, as their tools write them and as people save them.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabScenarios
@testable import LoadCore

/// A trace in a folder of its own.
struct TraceFile {
    let folder: TemporaryFolder
    var path: String { folder.path + "/trace" }

    init(_ text: String, encoding: String.Encoding = .utf8) throws {
        folder = try TemporaryFolder()
        try text.write(toFile: path, atomically: false, encoding: encoding)
    }

    func plan(_ options: [String] = [], duration: Double? = nil, warmupSeconds: Double = 0) throws -> ReplayPlan {
        try ReplayPlan(
            ReplayOptions.parse(["--trace", path] + options), duration: duration, warmupSeconds: warmupSeconds)
    }

    /// Each operation as `milliseconds kind key size ttl`.
    func operations(duration: Double? = nil) throws -> [String] {
        let survey = try plan(duration: duration).survey
        var (times, lines): (TraceTimes, [String]) = (TraceTimes(try TraceReader(path: path), survey), [])
        while let operation = try times.next() {
            let key = String(decoding: operation.key, as: UTF8.self)
            lines.append(
                "\(operation.nanoseconds / 1_000_000) \(operation.kind) \(key) \(operation.valueBytes ?? -1) "
                    + "\(operation.expirySeconds)")
        }
        #expect(UInt64(lines.count) == survey.operations)
        return lines
    }
}

@Suite(.shared) struct TraceFormatTests {
    private static let plain = ["0 update a 10 60.0", "250 read a -1 0.0", "1500 delete b,c -1 0.0"]

    @Test(arguments: [
        "0,set,a,10,60\n0.25,get,a\n1.5,del,\"b,c\"",
        "date,type,time,op,key,size,ttl\n2026-01-31,x,0,set,a,10,60\n2026-01-31,x,0.25,get,a\n,,1.5,del,\"b,c\"",
        "date,time_ms,op,key,size,ttl\n2026-01-31,0,set,a,10,60\n2026-01-31,250,get,a\n2026-01-31,1500,del,\"b,c\"",
        "\u{feff}Time,Op,Key,Size,TTL\r\n0,SET,a,10,60\r\n0.25,GET,a,,\r\n\r\n1.5,DELETE,\"b,c\",,\r\n,,,,\r\n",
        "sep=;\nkey;ttl;size;op;time\na;60;10;put;7,00\na;;;read;7,25\nb,c;;;remove;8,5\n",
        "# today\rtime_ms;op;key;size;ttl\r0;set;a;10.0;60\r250;get;a\r# later\r1.5E+03;del;b,c\r",
        "time, op, key, value, ttl\n1700000000000, set, a, 0123456789, 60\n1700000000250, get, a\n"
            + "time, op, key, value, ttl\n1700000001500, del, \"b,c\", , -1\n",
        "time,op,key,size,ttl\n2026-01-31T12:00:00Z,set,a,10,60\n2026-01-31T12:00:00.250Z,get,a\n"
            + "2026-01-31T12:00:01.5Z,del,\"b,c\"\n",
    ])
    func aCSVMeansTheSameHoweverItIsSaved(text: String) throws {
        #expect(try TraceFile(text).operations() == Self.plain)
    }

    @Test(arguments: [String.Encoding.utf16, .utf16LittleEndian]) func utf16IsRefused(encoding: String.Encoding) {
        let error = #expect(throws: LoadGenError.self) { try TraceFile("0,get,a\n", encoding: encoding).operations() }
        #expect(error?.description.contains("the text is UTF-16") == true)
    }

    @Test func monitorLinesBecomeOperationsOnSingleKeys() throws {
        let file = try TraceFile(
            #"""
            OK
            1700000000.000000 [0 [::1]:5000] "auth" "secret"
            1700000000.001000 [0 10.0.0.1:5000] "set" "a \"b\"\x41\\" "\x00\n\xff" "PX" "1500" "NX"
            +1700000000.002000 [2 unix:/run/redis.sock] "MGET" "a" "b"
            1700000000.003000 [0 10.0.0.1:5000] "EVAL" "return redis.call(\"setex\", 'c', 9, '')" "0"
            1700000000.003000 [0 lua] "setex" "c" "9" ""
            1700000000.002500 [0 10.0.0.1:5000] "MSET" "d" "1" "e" "22"
            1700000000.004000 [0 10.0.0.1:5000] "FLUSHALL"
            1700000000.005000 [0 10.0.0.1:5000] "del" "d"
            1700000000.006000 [0 10.0.0.1:5000] "set" "f" "cut o
            """#)
        #expect(
            try file.operations() == [
                #"1 update a "b"A\ 3 1.5"#, "2 read db2:a -1 0.0", "2 read db2:b -1 0.0", "3 update c 0 9.0",
                "3 update d 1 0.0", "3 update e 2 0.0", "5 delete d -1 0.0",
            ])
        let said = try file.plan().summary().sentences.joined(separator: " ")
        for part in [
            "Not replayed: AUTH ×1, EVAL ×1, FLUSHALL ×1.", "deletions: SET ×1.", "Line 10 is cut", "file order: 1.",
        ] {
            #expect(said.contains(part))
        }
    }

    @Test func twittersWholeSecondsAreSpread() throws {
        let file = try TraceFile(
            "5,a:1,30,0,7,get,0\n5,a:1,30,80,7,add,600\n5,b,\"c,9,40,8,gets,0\n5,d,1,2000000,8,set,0\n5,e,1,3,8,get,0\n"
                + "7,a:1,30,0,7,delete,0\n")
        #expect(
            try file.operations() == [
                "0 read a:1 -1 0.0", "250 update a:1 80 600.0", "500 read b,\"c 40 0.0", "750 read e 3 0.0",
                "2000 delete a:1 -1 0.0",
            ])
        let plan = try file.plan()
        #expect(plan.preloadedKeys == 2 && plan.survey.nanoseconds == 3_000_000_000, "a miss needs no key")
        #expect(plan.summary().skipped == [.init(name: "SET of a value over 1 MiB", count: 1)])
        #expect(try file.operations(duration: 0.5).count == 2)
    }

    @Test func aFullSecondIsSpreadToo() throws {
        let text = String(repeating: "0,get,k\n", count: 5000) + "1,get,k\n1,get,k\n"
        let times = try TraceFile(text).operations().map { $0.prefix { $0 != " " } }
        #expect([times[2500], times[4999], times[5000], times[5001]] == ["500", "999", "1000", "1500"])
    }

    @Test(arguments: [
        ("0,get,a\n\n1,get\n", ":3: the key is missing"), ("0,get,a\nsoon,get,a\n", ":2: 'soon' is not a time"),
        ("0,set,a,1\n0,set,a,-4\n", ":2: '-4' is not a size"), ("0,get,a\n0,get,\"a\n", ":2: field 3 lacks"),
        ("100,get,a\n50,get,a\n", ":2: the time goes back by 50 s"), ("0,get,a\n0,5,a\n", ":2: '5' is not an op"),
        ("0,get,a\n99999999999999999999999,get,a\n", ":2: '9"), ("0,a,1,1,1,get,0\n0,a,1,1,get\n", ":2: this line has"),
        ("OK\n1.0 [0 lua] \"get\" \"a\n1.1 [0 lua] \"get\" \"a\"\n", ":2: word 2 lacks"),
        ("OK\n1.0 [0 lua] \"set\" \"a\"\n", "only SET that lacks"),
        ("\nDear diary\n0,get,a\n", ":2: this is not a line"),
        ("0,get,a\n#N/A,get,a\n", ":2: '#N/A' is not"), ("0,get,a\n1.7E+09,get,a\n", ":2: '1.7E+09' is not"),
        ("0\tget\ta\n", "needs commas or semicolons"), ("time,cmd,key\n0,get,a\n", "names 'op' and 'key'"),
        ("ts,op,key\n0,get,a\n", "has no column 'time'"), ("0,get,a\n1969-01-01T00:00:00Z,get,a\n", ":2: '1969"),
        (",,,\ntime,op,key,value_size\n0,set,a,9\n", ":2: the column 'value_size' would not be used; name it 'size'"),
        ("time,op,key,size,throttled,ttl_ms\n0,set,a,9,0,1\n", "'ttl_ms' would not be used; name it 'ttl' if it holds"),
        ("time,op,key,key_size,valueSize\n0,set,a,1,9\n", "the column 'valueSize' would not be used"),
        ("", " has no read"), ("1.0 [0 lua] \"hset\" \"a\"\n", "only HSET"), ("op,key\nget,a\n", "--speed max"),
    ])
    func aBadLineIsNamed(text: String, expected: String) throws {
        let file = try TraceFile(text)
        let error = #expect(throws: LoadGenError.self) { try file.plan() }
        #expect(error?.exitCode == .usage && error?.description.hasPrefix(file.path) == true)
        #expect(error?.description.contains(expected) == true)
    }

    @Test func theLatestTimeIsReadAndALaterOneRefused() throws {
        func plan(_ time: String) throws -> ReplayPlan {
            let file = try TraceFile("0,hset,a\n\(time),get,a\n")
            defer { withExtendedLifetime(file) {} }
            return try file.plan(["--speed", "max"])
        }
        #expect(try plan("9223372036.8").survey.operations == 1)
        #expect(throws: LoadGenError.self) { try plan("9223372036.9") }
    }

    @Test func aCompressedTraceIsReadAndADamagedOneRefused() throws {
        let file = try TraceFile("0,set,a,10,60\n0.25,get,a\n1.5,del,\"b,c\"\n")
        func shell(_ line: String) throws { try Program.output(of: "/bin/sh", ["-c", line], in: file.folder) }
        try shell("gzip trace && mv trace.gz trace")
        #expect(try file.operations() == Self.plain)
        try shell("truncate -s -10 trace")
        #expect(#expect(throws: LoadGenError.self) { try file.plan() }?.description.contains("cut off") == true)
    }
}
