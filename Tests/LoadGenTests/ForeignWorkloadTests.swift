// The files of YCSB and OpenMessaging: each key and each default is honoured or named, and the notes reach the report.
import ArgumentParser
import Base
import Foundation
import SuiteTraits
import TestSupport
import Testing

@testable import LabComparison
@testable import LabKit
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct ForeignWorkloadTests {
    private struct Translation {
        var words: [String]
        var notes: [String]
        var suite: SuitePlan
        var load: WorkloadPlan

        func notes(_ text: String) -> Bool { notes.contains { $0.contains(text) } }
    }

    private static let topic: String = "partitionsPerTopic: 1\nmessageSize: 32\n"

    /// - Parameter files: further files of the folder that holds `workloads`.
    private func translate(_ text: String, _ options: String..., files: [String: Int] = [:]) throws -> Translation {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        try FileManager.default.createDirectory(atPath: folder.path + "/workloads", withIntermediateDirectories: true)
        try Data(text.utf8).write(to: URL(fileURLWithPath: folder.path + "/workloads/w"))
        for (name, size) in files { try Data(count: size).write(to: URL(fileURLWithPath: "\(folder.path)/\(name)")) }
        let line = try ExpandedLine(["run", folder.path + "/workloads/w"] + options)
        let command = try #require(try LoadGenCommand.parseSubcommand(line.words) as? any LabCommand)
        var suite = try command.options.plan(command.kind, command: ["LoadGen"] + line.words)
        try command.adjust(&suite)
        return Translation(words: line.words, notes: line.notes, suite: suite, load: try #require(suite.workload))
    }

    private func counts(_ lines: String, draws: Int = 50_000) throws -> [Int] {
        var chooser = KeyChooser(try translate("recordcount=1000\n" + lines).load.distribution, count: 1000)
        var (random, counts) = (SeededRandom(seed: 3), [Int](repeating: 0, count: 1000))
        for _ in 0..<draws { counts[chooser.next(&random, present: 1000)] += 1 }
        return counts
    }

    private func expand(_ text: String, _ command: [String], _ options: String...) throws -> ExpandedLine {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        try Data(text.utf8).write(to: URL(fileURLWithPath: folder.path + "/w"))
        return try ExpandedLine(command + [folder.path + "/w"] + options)
    }

    @Test func theOneClientOfYCSBGivesWayToRatesAndConnections() throws {
        let file = "recordcount=1000\n"
        #expect(try translate(file).suite.clients == 1)
        #expect(try translate(file, "--connections", "8").load.connections == 8)
        let lines = [
            try expand(file, ["run"], "--rate=1k"), try expand(file, ["search"]), try expand(file, ["sweep"]),
            try expand(file, ["compare", "run"], "--vary", "connections=2,8"),
            try expand(file, ["compare", "run"], "--side", "", "--side", "--connections 8"),
        ]
        for line in lines {
            let notes = line.notes.filter { $0.contains("threadcount") }
            #expect(!line.words.contains("--clients=1") && notes.count == 1 && notes[0].contains("the usual number"))
        }
        #expect(try expand(file + "threadcount=1", ["search"]).words.contains("--clients=1"))
        #expect(try !translate(file, "--rate=1k", "--clients=3").notes("threadcount"))
    }

    @Test func whatVariesOrDiffersBySideHasNoNote() throws {
        let (file, compare) = ("recordcount=1000\n", ["compare", "run"])
        let curves = [
            try expand(file, compare, "--vary", "clients=2,8"), try expand(file, ["run"], "--vary=clients=2,8"),
        ]
        for line in curves { #expect(!line.words.contains { $0 == "--clients=1" || $0.contains("threadcount") }) }
        let sides = try expand(file, compare, "--side", "", "--side", "--clients=8")
        #expect(sides.words.contains("--clients=1") && !sides.notes.contains { $0.contains("threadcount") })
    }

    @Test func aCommentDoesNotMakeAFileOneOfYCSB() throws {
        let own = try translate("workload: kv_b # as site.ycsb.workloads.CoreWorkload\nclients: 3\n")
        #expect(own.words == ["run", "kv_b", "--clients=3"])
        #expect(try translate("workload=com.yahoo.ycsb.workloads.CoreWorkload\n").notes("YCSB"))
    }

    @Test func aFileOfYCSBRunsAsItIs() throws {
        let file = """
            # Mostly reads.
            recordcount=1000
            operationcount=5000
            workload=site.ycsb.workloads.CoreWorkload

            readallfields=true
            readproportion = 0.995
            updateproportion=0.005
            scanproportion=0
            fieldlength=20
            insertorder=hashed
            """
        let run = try translate(file.replacing("\n", with: "\r\n"), "--keys", "500", "--clients", "4")
        #expect(run.load.mix == KeyValueMix(read: 99.5, update: 0.5) && run.load.keys == 500)
        #expect(run.suite.valueSizes == 200...200 && run.suite.name == "w")
        #expect(
            run.notes == [
                "w: a record is one value of random bytes, where YCSB has fields of printable characters",
                "w: an update writes a whole value, where YCSB writes one field",
                "w:3: the run ends after --duration, not after an operationcount of 5000",
                "w:11: keys are written in their order, where YCSB's insertorder=hashed mixes them",
            ])
        let scans = try translate("readproportion=0\nupdateproportion=1\nscanproportion=2\n").load
        #expect(scans.mix.text == "33.3333 % update, 66.6667 % scan" && scans.scanLength == 1000)
    }

    @Test func theDefaultsAreThoseOfYCSB() throws {
        let run = try translate("workload=com.yahoo.ycsb.workloads.CoreWorkload")
        #expect(run.load.mix == KeyValueMix(read: 95, update: 5) && run.load.distribution == .uniform)
        #expect(run.suite.clients == 1 && run.suite.warmupSeconds == 0 && run.load.rate == nil)
        #expect(run.suite.valueSizes == 1000...1000 && run.load.keyBytes == 23)
        #expect(["without a recordcount", "one client", "hashed", "would go on"].allSatisfy(run.notes))
    }

    /// YCSB's own classes give the hottest of 1,000 keys 3.9 %, and the hottest tenth 30 %.
    @Test func zipfianIsTheScrambledGenerator() throws {
        let popular = try counts("requestdistribution=zipfian").sorted(by: >)
        #expect((1750...2150).contains(popular[0]) && (14_500...16_500).contains(popular[..<100].reduce(0, +)))
        #expect(KeyDistribution(parsing: "zipfian") == .zipf(skew: 0.99), "the option keeps its meaning")
    }

    @Test func theOtherDistributionsAreThoseOfYCSB() throws {
        #expect(try counts("requestdistribution=sequential", draws: 1500) == (0..<1000).map { $0 < 500 ? 2 : 1 })
        let recent = try counts("requestdistribution=exponential\nexponential.frac=0.1\nexponential.percentile=90")
        #expect((44_500...45_500).contains(recent[900...].reduce(0, +)))
        let hot = try counts("requestdistribution=hotspot\nhotspotopnfraction=1")
        #expect(hot[..<200].reduce(0, +) > 49_990)
        for text in ["scrambled", "sequential", "exponential:10.0/90.0"] {
            #expect(KeyDistribution(parsing: text)?.argument == text)
        }
    }

    @Test(arguments: [
        ("insertstart=400", "--keys=600"), ("insertstart=400\ninsertcount=50", "--keys=50"),
        ("zeropadding=30", "--key-size=34"), ("dotransactions=false", "--mix=insert=100"),
        ("fieldcount=1\nfieldlengthdistribution=uniform\nminfieldlength=10", "--value-size=10..100"),
        ("fieldlengthdistribution=zipfian", "--value-size=196"), ("target=100\noperationcount=700", "--duration=7"),
        ("target=100\noperationcount=700\nmaxexecutiontime=3", "--duration=3"), ("threadcount=9", "--clients=9"),
    ])
    func aKeyOfYCSBIsHonoured(lines: String, word: String) throws {
        #expect(try translate("recordcount=1000\n" + lines).words.contains(word))
    }

    @Test(arguments: [
        ("writeallfields=FALSE", "writes one field"), ("readallfields=no", "gets one field"),
        ("requestdistribution=pareto", "chosen uniformly"), ("insertproportion=1", "inserted keys"),
        ("scanproportion=1\nminscanlength=5", "minscanlength=5"),
        ("scanproportion=1\nscanlengthdistribution=zipfian", "equally likely"),
        ("scanproportion=1\nmaxscanlength=5000", "1000 keys in the longest scan, not 5000"),
        ("fieldlengthdistribution=histogram", "histogram"), ("fieldlengthdistribution=uniform", "varies each"),
        ("fieldcount=1\nfieldlength=1", "8 bytes in a value, not 1"), ("maxexecutiontime=7200000", "not 7200000"),
        ("workload=site.ycsb.workloads.TimeSeriesWorkload", "follows CoreWorkload"), ("target=500", "evenly"),
        ("readproportion=0", "not loaded first"), ("measurement.interval=both", "'measurement.interval'"),
    ])
    func aDifferenceFromYCSBIsNamed(lines: String, note: String) throws {
        #expect(try translate("recordcount=1000\n" + lines).notes(note))
    }

    @Test(arguments: [
        "recordcount: 70", "recordcount 70", "  recordcount\t=\t70  ", "record\\\n   count=7\\\n0",
        "recordcount=\\u00370",
        "! recordcount=1\\\nrecordcount=70", "recordcount=1\nrecordcount=70", "a-b/c\\:d=x\\\\\nrecordcount:70\\",
        "recordcount=70\nmaxexecutiontime=\nlabel=a\\\nrecordcount=1",
    ])
    func propertiesAreReadAsInJava(text: String) throws {
        #expect(try translate(text).load.keys == 70)
    }

    @Test(arguments: [
        "recordcount=9\nredis.password=hunter2", "recordcount: 9\ndb.passwd: hunter2", "recordcount=9\nkey=a\nhunter2",
        "recordcount=9\nmongodb.url=mongodb://me:hunter2@host", topic + "token: hunter2",
        topic + "driver:\n  password: hunter2",
    ])
    func theValueOfAnUnknownKeyIsNeverShown(text: String) throws {
        let run = try translate(text)
        #expect(run.notes("does not use") && !(run.words + run.notes).contains { $0.contains("hunter2") })
    }

    @Test(arguments: [
        "readproportion=lots", "recordcount=9\nfieldcount=1e99", "readproportion=0\nupdateproportion=0",
        "recordcount=9\nfieldcount=1e15\nfieldlength=1e15", "recordcount=9\nhotspotdatafraction=2",
        "partitionsPerTopic: 0", topic + "randomBytesRatio: 50", "producerRate: [1]", "workload: kv_a\nrecordcount: 9",
    ])
    func aWrongFileIsRefused(text: String) {
        #expect(throws: LoadGenError.self) { try translate(text) }
    }

    @Test func aFileOfOpenMessagingRunsAsItIs() throws {
        let run = try translate(
            """
            name: 1 topic / 16 partitions / 1Kb
            topics: 1
            partitionsPerTopic: 16
            keyDistributor: "NO_KEY"
            messageSize: 1024
            payloadFile: "payload/payload-1Kb.data"
            subscriptionsPerTopic: 2
            consumerPerSubscription: 1
            producersPerTopic: 4
            producerRate: 50000
            consumerBacklogSizeGB: 0
            testDurationMinutes: 15
            """)
        #expect(run.load.workload == .fanout && run.load.readers == 2 && run.load.rate == 50_000)
        #expect(run.suite.partitions == 16 && run.load.shape.recordBytes == 1024...1024)
        #expect(run.suite.writeSeconds == 900 && run.suite.warmupSeconds == 60)
        #expect(run.suite.name == "1 topic / 16 partitions / 1Kb")
        #expect(run.notes.map { $0.prefix { $0 != " " } } == ["w:", "w:6:", "w:8:", "w:9:", "w:10:"])
    }

    @Test(arguments: [0, 10_000_000]) func theHighestRateIsAClosedLoopWithReaders(rate: Int) throws {
        let text = Self.topic + "subscriptionsPerTopic: 1\nproducerRate: \(rate)"
        let run = try translate(text)
        #expect(run.load.workload == .produce && run.load.rate == nil && run.load.readers == 1)
        #expect(run.notes("closed loop"))
        let paced = try translate(text, "--rate", "5k")
        #expect(paced.load.rate == 5000 && paced.load.readers == 1 && !paced.notes("closed loop"))
    }

    @Test func withoutSubscriptionsNobodyReads() throws {
        #expect(try translate(Self.topic + "producerRate: 500").load.readers == 0)
    }

    @Test func whatExceedsALimitIsCutAndNamed() throws {
        let wide = try translate("topics: 1\npartitionsPerTopic: 10000\nmessageSize: 1048576")
        #expect(wide.suite.partitions == 10_000 && wide.load.shape.records == 1 && !wide.notes("not honoured"))
        let text = Self.topic + "topics: 1000000\ntestDurationMinutes: 50000\nconsumerBacklogSizeGB: 5"
        let cut = try translate(text)
        #expect(cut.load.topics == 10_000 && cut.suite.writeSeconds == 2_592_000)
        #expect(["10000 topics, not 1000000", "2592000 seconds, not 3000000", "never pause"].allSatisfy(cut.notes))
        #expect(try !translate(text, "--topics", "5").notes("10000 topics"))
    }

    @Test func keysAndPayloadsAreThoseOfOpenMessaging() throws {
        #expect(try translate(Self.topic + "keyDistributor: KEY_ROUND_ROBIN").load.shape.keys == 10_000)
        #expect(try translate(Self.topic + "keyDistributor: RANDOM_NANO").load.shape.keys == Int(Int32.max))
        let mixed = Self.topic + "useRandomizedPayloads: true\n"
        #expect(try translate(mixed + "randomBytesRatio: 0.25").load.shape.payload == .compressible(0.75))
        #expect(try translate(mixed).load.shape.payload == .compressible(1))
        let (text, files) = (Self.topic + "payloadFile: ", ["p.data": 32, "short.data": 31, "secret.key": 32])
        let expected = Payload.file(name: "p.data", bytes: Array(repeating: 0, count: 32))
        #expect(try translate(text + "p.data", files: files).load.shape.payload == expected)
        #expect(try translate(text + "p.data", "--compressibility=0", files: files).load.shape.payload == .random)
        for name in ["short.data", "secret.key", "missing.data"] {
            let run = try translate(text + name, files: files)
            #expect(run.load.shape.payload == .random && run.notes("'payloadFile=\(name)' is not honoured"))
        }
    }

    @Test func everyFormOfAReportHasTheNotes() throws {
        let run = try translate("recordcount=100\nrequestdistribution=<pareto>", "--note", "on battery")
        let made = LabRun.emptyReport(run.suite, started: WallTime.now(), folder: ".", nil)
        let json = try JSONReport.encode(made)
        let stored = try JSONSerialization.jsonObject(with: Data(json.utf8)) as? [String: Any]
        #expect(stored?["notes"] as? [String] == run.notes + ["on battery"])
        var report = try JSONReport.decode(json)
        for text in [RunPage.render(report), MarkdownReport.render(report), ConsoleReport.render(report, files: [])] {
            #expect(text.contains("Note: on battery") && text.contains("chosen uniformly"))
        }
        #expect(!RunPage.render(report).contains("<pareto>"))
        let label = LoadLabel.text(of: report)
        report.command = RunNotes.split(report.command).rest
        #expect(LoadLabel.text(of: report) == label)
    }
}
