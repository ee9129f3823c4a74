// Values as people type them give the right number, or a refusal that names the cause.
import Foundation
import SuiteTraits
import Testing
import UserInput

@Suite(.shared) struct TypedValueTests {
    private enum Choice: String, CaseIterable {
        case uring, warning, on, off
        case readHeavy = "read-heavy"
    }

    @Test(arguments: [
        ("1s", 1000), ("300ms", 300), ("1.5h", 5_400_000), ("7d", 604_800_000), ("1m30s", 90_000), ("5 min", 300_000),
        (" 250\r", 250), ("1H 30M", 5_400_000), (".5s", 500), ("1_000", 1000), ("0", 0),
    ])
    func durations(text: String, milliseconds: Int) throws {
        #expect(try TypedValue.duration(text, bare: .milliseconds(1)) == .milliseconds(milliseconds))
        #expect(try TypedValue.whole(text, of: .milliseconds(1)) == UInt64(milliseconds))
    }

    @Test(arguments: [("0.3", 0.3), ("300ms", 0.3), ("2m", 120.0), ("1e3", 1000.0), ("1.000", 1.0)])
    func seconds(text: String, seconds: Double) throws {
        #expect(try TypedValue.seconds(text) == seconds)
    }

    @Test(arguments: [
        ("-1", "negative"), ("1,5s", "comma"), ("nan", "not a duration"), ("inf", "not a duration"),
        ("1e300", "too long"), ("", "not a duration"), ("1m30", "not a duration"), ("1GiB", "not a duration"),
        (String(repeating: "9", count: 60) + "d", "too long"),
    ])
    func wrongDurations(text: String, cause: String) {
        let error = #expect(throws: InputError.self) { try TypedValue.seconds(text) }
        #expect(error?.description.contains(cause) == true)
    }

    @Test func wholeUnits() throws {
        #expect(try TypedValue.whole("\(UInt64.max)", of: .seconds(1)) == .max)
        #expect(try TypedValue.whole("30d", of: .seconds(1)) == 2_592_000)
        let error = #expect(throws: InputError.self) { try TypedValue.whole("1500ms", of: .seconds(1)) }
        #expect(error?.description == "'1500ms' is not a whole number of seconds")
        #expect(throws: InputError.self) { try TypedValue.whole("1.000", of: .milliseconds(1)) }
    }

    @Test(arguments: [
        ("1GiB", 1_073_741_824), ("1gb", 1_000_000_000), ("512k", 512_000), ("64 MiB", 67_108_864), ("1.5Ki", 1536),
        ("0.1KiB", 102), ("4096", 4096), ("10B", 10),
    ])
    func sizes(text: String, bytes: Int) throws {
        #expect(try TypedValue.bytes(text) == UInt64(bytes))
    }

    @Test(arguments: [("10k", 10_000), ("1.5M", 1_500_000), ("1_000", 1000), ("1e6", 1_000_000), ("+7", 7)])
    func counts(text: String, count: Int) throws {
        #expect(try TypedValue.count(text) == UInt64(count))
    }

    @Test(arguments: [
        ("1,000", "comma"), ("1.000k", "thousands"), ("1.000", "thousands"), ("1.5", "whole"), ("-1", "negative"),
        ("18446744073709551616", "too large"), ("99999999999t", "too large"), ("1 000", "is not a"), ("k", "is not a"),
    ])
    func wrongAmounts(text: String, cause: String) {
        let asCount = #expect(throws: InputError.self) { try TypedValue.count(text) }
        let asSize = #expect(throws: InputError.self) { try TypedValue.bytes(text) }
        #expect(asCount?.description.contains(cause) == true && asSize?.description.contains(cause) == true)
    }

    @Test(arguments: [
        ("1234", 1234), ("1970-01-01", 0), ("2024-02-29", 1_709_164_800_000),
        ("2026-12-26T10:00:00Z", 1_798_279_200_000), ("2026-12-26 10:00", 1_798_279_200_000),
        ("2026-12-26t11:30:00.25+01:30", 1_798_279_200_250), ("2026-12-26T05:00:00-0500", 1_798_279_200_000),
    ])
    func timestamps(text: String, milliseconds: Int) throws {
        #expect(try TypedValue.timestamp(text) == Int64(milliseconds))
    }

    @Test(arguments: [
        ("01/02/2026", "ambiguous"), ("2026-02-29", "not a point"), ("2026-13-01", "not a point"),
        ("2026-01-01T25:00", "not a point"), ("2026-01-01T10:61", "not a point"),
        ("2026-02-30T10:00:00+01:00", "not a point"), ("2026-01-01T10:00:00Zx", "not a point"), ("-5", "before 1970"),
        ("1969-12-31", "before 1970"),
    ])
    func wrongTimestamps(text: String, cause: String) {
        let error = #expect(throws: InputError.self) { try TypedValue.timestamp(text) }
        #expect(error?.description.contains(cause) == true)
    }

    @Test(arguments: [
        ("io_uring", "uring"), ("WARN", "warning"), ("True", "on"), ("no", "off"),
        (" Read_Heavy ", "read-heavy"),
    ])
    func choices(text: String, name: String) {
        #expect(TypedValue.choice(text, Choice.self)?.rawValue == name)
    }

    @Test func wordsAndLists() throws {
        #expect(TypedValue.choice("loud", Choice.self) == nil)
        #expect(
            try ["true", "False", "yes", "ON", "1", "0"].map(TypedValue.flag) == [true, false, true, true, true, false])
        #expect(throws: InputError.self) { try TypedValue.flag("maybe") }
        #expect(TypedValue.list(" a:1, b:2,,") == ["a:1", "b:2"])
        #expect(
            TypedValue.quoted("a\n" + String(repeating: "x", count: 99))
                == "'a\\n\(String(repeating: "x", count: 62))…'")
    }

    @Test func endpoints() {
        let found = ["HTTP://a:1/", " https://a:1", "a:1"].map(TypedValue.endpoint)
        #expect(found.map { $0.address } == ["a:1", "a:1", "a:1"])
        #expect(found.map { $0.isTLS } == [false, true, nil])
        #expect(TypedValue.endpoint("grpc://[fe80::1%eth0]:7").address == "[fe80::1%eth0]:7")
        for text in ["redis:6379", "http://a:1/b", "http://ada@a:1", "http://a:1?b", "ftp://a:1", "http://a:x"] {
            #expect(TypedValue.endpoint(text) == (text, nil))
        }
    }

    @Test func paths() throws {
        #expect(try TypedValue.path("a/~/b") == "a/~/b")
        #expect(throws: InputError.self) { try TypedValue.path("~ada/data") }
        guard let home = ProcessInfo.processInfo.environment["HOME"] else { return }
        #expect(try TypedValue.path("~/strata-data") == home + "/strata-data")
    }
}
