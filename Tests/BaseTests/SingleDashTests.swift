// An option name with one dash is rewritten to two dashes. Values are never rewritten.
import Base
import Testing

@Suite struct SingleDashTests {
    @Test(arguments: [
        (["-id=node1"], ["--id=node1"]),
        (["-topic", "events"], ["--topic", "events"]),
        (["--topic", "events", "-from-beginning"], ["--topic", "events", "--from-beginning"]),
        (["-from-beginning", "-topic", "x"], ["--from-beginning", "--topic", "x"]),
        (["consume", "-topic", "-topic"], ["consume", "--topic", "-topic"]),
        (["--message", "-id"], ["--message", "-id"]),
        (["--id", "-list"], ["--id", "-list"]),
        (["-message=-id=x", "-id", "y"], ["--message=-id=x", "--id", "y"]),
        (["--", "-id", "a"], ["--", "-id", "a"]),
        (["--message", "--", "-id", "a"], ["--message", "--", "--id", "a"]),
        (["-list", "-id", "a"], ["--list", "--id", "a"]),
        (["-unknown", "-id", "a"], ["-unknown", "--id", "a"]),
        (["-v", "--id=a"], ["-v", "--id=a"]),
        (["-id"], ["--id"]),
        (["-h"], ["-h"]),
        (["-5"], ["-5"]),
        (["-"], ["-"]),
        ([""], [""]),
        ([], []),
    ])
    func table(_ typed: [String], _ expected: [String]) {
        let options: Set = ["id", "topic", "message", "peers"]
        #expect(SingleDash.normalise(typed, options: options, flags: ["from-beginning", "list"]) == expected)
    }
}
