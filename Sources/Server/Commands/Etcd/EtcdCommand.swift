// `Server etcd`: moves the keys and leases of a running etcd into a new cluster. It never writes to etcd.
package import ArgumentParser
import Base
import KeyValue
import PosixIO
import ServerConfig
import StrataClient
import UserInput

package struct EtcdCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "etcd", abstract: "Moves the keys and leases of etcd into a new cluster.",
        subcommands: [Import.self, Compare.self])

    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Makes a new cluster out of a running etcd, with its revisions and leases.",
            discussion: """
                Stop the programs that write to etcd first. The command writes the data folder of one node, and then \
                compares every key with etcd. Start that node, and add the others with empty folders.
                """)

        @Option(help: "The data folder to make; it must be empty or not exist.")
        var data = "data"
        @Option(help: "The node's name.")
        var id = "node1"
        @Option(help: "Where the node will listen for gRPC: host:port, or :port for loopback.")
        var address = "127.0.0.1:9092"
        @Flag(help: "For a rehearsal: succeed even if programs still write to etcd. The copy lacks those writes.")
        var allowWrites = false
        @OptionGroup(title: "etcd") var etcd: EtcdOptions

        func run() async throws {
            let address = try ListenAddress(parsing: address)
            let source = try await etcd.connect()
            defer { source.close() }
            let result: EtcdImport.Result
            do {
                let folder = try NewDataFolder(path: data, name: id, address: address, fileSystem: PosixFileSystem())
                let progress = MoveProgress { StandardError.write(line: $0) }
                result = try await EtcdImport(source: source, allowsWrites: allowWrites, progress: progress)
                    .fill(folder)
            } catch let error as CommandError {
                throw error
            } catch {
                throw CommandError.failed("\(data) could not be made: \(error)")
            }
            StandardOutput.write(result.comparison.summary)
            if result.newestRevision > result.copiedRevision {
                StandardOutput.write(
                    "WARNING: etcd reached revision \(result.newestRevision) meanwhile; the copy lacks those writes")
            }
            StandardOutput.write(
                "\(data) holds etcd as of revision \(result.copiedRevision), and new writes get revisions above "
                    + "\(result.firstRevision); start it with: \(ProgramName.server) --id \(id.shellWord) --address "
                    + "\(address.description.shellWord) --data \(data.shellWord) --history on")
        }
    }

    struct Compare: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Compares all keys and leases of etcd with those of a running cluster.",
            discussion: "Run it after the import, before programs write to the cluster. It fails if the two differ.")

        @Option(
            parsing: .singleValue,
            help: "The gRPC address of any node: host:port, or :port for loopback. STRATA_ENDPOINT sets the default.")
        var endpoint: [String] = [Endpoints.standard("127.0.0.1:9092")]
        @OptionGroup(title: "etcd") var etcd: EtcdOptions
        @OptionGroup(title: "Security") var security: SecurityOptions

        func run() async throws {
            let endpoints = try Endpoints(endpoint)
            let options = try endpoints.clientOptions(security)
            let original = try await etcd.connect()
            defer { original.close() }
            let copy = try await EtcdConnection.open(.strata, at: endpoints.addresses, options: options)
            defer { copy.close() }
            let progress = MoveProgress { StandardError.write(line: $0) }
            // A lease ends later in the copy than in etcd. So the copy is read first, for keys and for leases.
            let copied = try await EtcdPages(of: copy, at: copy.revision())
            let pages = try await EtcdPages(of: original, at: original.revision())
            var comparison = CopyComparison()
            try await comparison.addRecords(original: pages.next, copy: copied.next) {
                progress.note("compared", $0, of: pages.count, "keys")
            }
            let leases = try await copy.leases(progress)
            comparison.addLeases(original: try await original.leases(progress), copy: leases)
            if let differences = comparison.differences {
                throw CommandError.failed(
                    "etcd and the cluster differ: \(differences); if etcd was written after the import, stop its "
                        + "writers and import again into an empty folder")
            }
            StandardOutput.write(comparison.summary)
        }
    }

    package init() {}
}

/// How to reach etcd. Strata's own variables don't apply, so that its credentials never go to etcd.
struct EtcdOptions: ParsableArguments, SecurityFlags {
    @Option(
        name: .customLong("etcd"), parsing: .singleValue,
        help: "A client address of etcd: host:port, or https://host:port. For several, repeat it or use commas.")
    var addresses: [String]
    @Option(name: .customLong("etcd-ca-file"), help: "Connect with TLS, and trust the authorities in this PEM file.")
    var caFile: String?
    @Option(name: .customLong("etcd-cert-file"), help: "A client certificate for etcd, as a PEM file.")
    var certFile: String?
    @Option(name: .customLong("etcd-key-file"), help: "The private key of --etcd-cert-file, as a PEM file.")
    var keyFile: String?
    @Option(name: .customLong("etcd-user"), help: "A user of etcd who may read all keys.")
    var user: String?
    @Option(name: .customLong("etcd-password-file"), help: "A file whose first line is the password of --etcd-user.")
    var passwordFile: String?

    var tls: Bool { (try? Endpoints(addresses))?.asksForTLS ?? false }
    var tokenFile: String? { nil }

    func connect() async throws -> EtcdConnection {
        let endpoints = try Endpoints(addresses)
        guard (user == nil) == (passwordFile == nil) else {
            throw CommandError.usage("give --etcd-user and --etcd-password-file together")
        }
        let options: ClientOptions
        do throws(ClientError) {
            options = try readOptions(environment: [:])
        } catch {
            throw CommandError.usage(error.description)
        }
        return try await EtcdConnection.open(.etcd, at: endpoints.addresses, options: options)
    }
}
