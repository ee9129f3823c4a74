// A file that is far too large, a pipe or a device in the place of a small file is refused without being read.
import Foundation
import SuiteTraits
import TestSupport
import Testing

extension ProcessTests {
    @Suite(.exclusive) struct OversizedFileTests {
        /// The large files are holes of 1 TiB. The limit makes a program that allocates one fail at once.
        private func run(_ line: String, in folder: String) throws -> ProgramResult {
            try Program.shell("ulimit -v \(256 << 20); " + line, folder: folder)
        }

        /// A shell counts the bytes that its children have read.
        @Test(arguments: ["report large.json", "report merge large.json large.json"])
        func noRunIsRead(command: String) throws {
            let folder = try TemporaryFolder()
            let end = try run(
                "truncate -s 1T large.json; LoadGen \(command); sed -n 's/rchar: //p' /proc/$$/io; true",
                in: folder.path)
            let bytes = try #require(Int(end.output.trimmingCharacters(in: .newlines)))
            #expect(end.errors.contains("has more than") && bytes < 32 << 20, "\(end)")
        }

        @Test(arguments: ["lsm", "hashlog"]) func noneIsRead(engine: String) throws {
            let cluster = try TestCluster(size: 1)
            let node = cluster.nodes[0]
            node.extraArguments = ["--engine", engine]
            try cluster.start()
            try node.put("a", "b")
            for command in ["topics create t --partitions 1", "produce --topic t --message m", "backup b"] {
                try #require(try run("Server \(command) --endpoint :\(node.grpc)", in: node.folder).status == 0)
            }
            try node.stopWell()
            let store = engine == "lsm" ? ["lsm/CURRENT", "lsm/MANIFEST-*"] : ["hashlog/CHECKPOINT"]
            let files = ["node.json", "raft/registry", "raft/keyvalue.members"] + store.map { "keyvalue/" + $0 }
            let (grow, restore) = ("cp kept $f; truncate -s 1T $f", "restore b --data new")
            var cases = files.map { ("node1/node/" + $0, grow, "storage verify node1") }
            for damage in [grow, "mkfifo $f", "ln -s /dev/zero $f"] {
                cases += [("b/backup.json", damage, restore), ("b/controller/state", damage, restore)]
            }
            for (file, damage, command) in cases {
                let end = try run(
                    "f=$(echo \(file)); mv $f kept; \(damage); timeout 60 Server \(command); s=$?; mv kept $f; exit $s",
                    in: node.folder)
                let name = try #require(file.split(separator: "/").last).prefix { $0 != "*" }
                try #require(end.status == 1 && (end.output + end.errors).contains(name), "\(file), \(damage): \(end)")
            }
            // A node can do without these.
            let grown = try run("cd node1; truncate -s 1T node/starts.json t-0/owner t-0/producers", in: node.folder)
            try #require(grown.status == 0)
            node.entry = ["/usr/bin/prlimit", "--as=\(256 << 30)"]
            try cluster.start()
            let read = "Server consume --topic t --from-beginning --exit-at-end --endpoint :\(node.grpc)"
            #expect(try run(read, in: node.folder).output == "m\n")
        }
    }
}
