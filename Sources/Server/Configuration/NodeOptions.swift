// A node's flags, which override the environment and the configuration file. `Server` runs with them; `Server config`
// shows and checks them. Names, defaults and help come from `Setting`.
package import ArgumentParser
import Foundation
import UserInput

/// A node's flags.
package struct NodeOptions: ParsableArguments {
    @Option(help: Setting.id.flagHelp)
    package var id: String?

    @Option(help: Setting.address.flagHelp)
    package var address: String?

    @Option(help: Setting.advertise.flagHelp)
    var advertise: String?

    @Option(help: Setting.port.flagHelp)
    package var port: Int?

    @Option(help: Setting.http.flagHelp)
    package var http: String?

    @Option(help: Setting.resp.flagHelp)
    package var resp: String?

    @Option(help: Setting.peers.flagHelp)
    package var peers: String?

    @Option(name: .customLong("peer-port"), help: Setting.peerPort.flagHelp)
    package var peerPort: String?

    @Flag(help: Setting.join.flagHelp)
    package var join = false

    @Option(help: Setting.rack.flagHelp)
    package var rack: String?

    @OptionGroup var kafka: KafkaOptions
    @OptionGroup var etcd: EtcdOptions
    @OptionGroup package var listeners: ListenerOptions
    @OptionGroup package var access: AccessOptions

    @Option(help: Setting.transport.flagHelp)
    package var transport: String?

    @Option(help: Setting.engine.flagHelp)
    package var engine: String?

    @Option(help: Setting.history.flagHelp)
    var history: String?

    @Option(help: Setting.compression.flagHelp)
    package var compression: String?

    @Option(help: Setting.io.flagHelp)
    package var io: String?

    @Option(help: Setting.allocator.flagHelp)
    package var allocator: String?

    @Option(help: Setting.memory.flagHelp)
    var memory: String?

    @Option(name: .customLong("store-memory"), help: Setting.storeMemory.flagHelp)
    var storeMemory: String?

    @Option(help: Setting.threads.flagHelp)
    var threads: String?

    @Option(name: .customLong("loop-sync"), help: Setting.loopSync.flagHelp)
    var loopSync: String?

    @Option(help: Setting.leases.flagHelp)
    package var leases: String?

    @Option(name: .customLong("stall-limit"), help: Setting.stallLimit.flagHelp)
    var stallLimit: String?

    @Option(name: .customLong("heartbeat-interval"), help: Setting.heartbeatInterval.flagHelp)
    var heartbeatInterval: String?

    @Option(name: .customLong("election-timeout"), help: Setting.electionTimeout.flagHelp)
    var electionTimeout: String?

    @Option(name: .customLong("log-retained"), help: Setting.logRetained.flagHelp)
    var logRetained: String?

    @Option(name: .customLong("snapshot-rate"), help: Setting.snapshotRate.flagHelp)
    var snapshotRate: String?

    @Option(name: .customLong("scrub-rate"), help: Setting.scrubRate.flagHelp)
    var scrubRate: String?

    @Option(name: .customLong("feature-level"), help: Setting.featureLevel.flagHelp)
    package var featureLevel: String?

    @Option(help: Setting.fault.flagHelp)
    package var fault: String?

    @Option(help: Setting.data.flagHelp)
    package var data: String?

    @Option(name: .customLong("log-level"), help: Setting.logLevel.flagHelp)
    package var logLevel: String?

    @Option(name: .customLong("log-format"), help: Setting.logFormat.flagHelp)
    package var logFormat: String?

    @Option(help: Setting.consoleReports.flagHelp)
    package var consoleReports: String?

    @Option(name: .customLong("trace-file"), help: Setting.traceFile.flagHelp)
    package var traceFile: String?

    @Option(name: .customLong("trace-sampling"), help: Setting.traceSampling.flagHelp)
    package var traceSampling: String?

    @Option(
        help: ArgumentHelp(
            "A file with settings, in YAML or JSON; flags and environment "
                + "variables override it. (default: the variable \(Setting.fileVariable))"))
    package var config: String?

    package init() {}

    /// Returns the values of the flags and the environment, and the path of the configuration file.
    package func sources(environment: [String: String] = ProcessInfo.processInfo.environment) throws -> SettingSources {
        SettingSources(
            flags: try flags(), environment: try SettingValues(environment: environment),
            file: config ?? environment[Setting.fileVariable])
    }

    private func flags() throws -> SettingValues {
        if address != nil, port != nil { throw CommandError.usage("give --address or --port, not both") }
        var values = SettingValues(source: "the command line")
        let given: [(Setting, String?)] = [
            (.id, id), (.address, address), (.advertise, advertise), (.port, port.map(String.init)), (.http, http),
            (.resp, resp), (.peers, peers), (.peerPort, peerPort), (.join, join ? "true" : nil),
            (.rack, rack), (.transport, transport), (.engine, engine), (.compression, compression), (.io, io),
            (.allocator, allocator), (.memory, memory), (.storeMemory, storeMemory), (.threads, threads),
            (.loopSync, loopSync), (.leases, leases),
            (.history, history), (.stallLimit, stallLimit),
            (.heartbeatInterval, heartbeatInterval), (.electionTimeout, electionTimeout),
            (.logRetained, logRetained), (.snapshotRate, snapshotRate), (.scrubRate, scrubRate),
            (.consoleReports, consoleReports),
            (.featureLevel, featureLevel), (.fault, fault), (.data, data), (.logLevel, logLevel),
            (.logFormat, logFormat), (.traceFile, traceFile), (.traceSampling, traceSampling),
        ]
        for (setting, text) in given + kafka.given + etcd.given + listeners.given + access.given {
            guard let text else { continue }
            do throws(InputError) {
                values.set(setting, try setting.parse(text))
            } catch {
                let problem = setting.refusal(of: text, because: error)
                // A malformed address or port is a usage error.
                let isUsage = setting.kind == .address || setting.kind == .peers || setting == .port
                throw isUsage ? CommandError.usage(problem) : ServerError.configuration(problem)
            }
        }
        return try values.resolved(calling: \.flag)
    }
}

extension Setting {
    /// The description and the default, for `--help`.
    var flagHelp: ArgumentHelp { ArgumentHelp("\(help) (default: \(standard))") }
}

/// The sources of a node's settings. Flags override the environment, which overrides the file. Every value is
/// validated, even an overridden one.
package struct SettingSources: Sendable {
    package var flags: SettingValues
    var environment: SettingValues
    /// The path of the configuration file.
    package var file: String?

    /// Reads the file and merges the sources.
    package func effective() throws(ServerError) -> EffectiveSettings {
        var sources = [flags, environment]
        if let file { sources.append(try SettingValues(file: file)) }
        return EffectiveSettings(sources)
    }
}

/// The value of each setting, and where it comes from.
package struct EffectiveSettings: Sendable {
    private let sources: [SettingValues]

    /// - Parameter sources: in order of precedence, highest first.
    package init(_ sources: [SettingValues]) { self.sources = sources }

    /// Returns the effective value and its source; nil if the default applies.
    package func given(_ setting: Setting) -> (text: String, source: String)? {
        for source in sources {
            if let text = source.texts[setting] { return (text, source.source) }
        }
        return nil
    }

    /// - Throws: ``ServerError`` or ``CommandError`` when the values don't fit together.
    package func configuration() throws -> ServerConfiguration {
        do { return try ServerConfiguration(self) } catch { throw restated(error) }
    }

    /// Refusals name settings by their flags. This names the variables instead, if one of those settings came from the
    /// environment, or if all given ones did, as in a container.
    package func restated(_ error: any Error) -> any Error {
        if case ServerError.configuration(let text) = error { return ServerError.configuration(restated(text)) }
        guard var failure = error as? CommandError else { return error }
        failure.description = restated(failure.description)
        return failure
    }

    private func restated(_ message: String) -> String {
        let words = message.split(separator: " ", omittingEmptySubsequences: false)
        let named = words.map { word in
            Setting.all.first { $0.flag == word.prefix { $0 == "-" || $0.isLetter } }
        }
        func isVariable(_ setting: Setting) -> Bool { given(setting)?.source == SettingValues.environmentName }
        let hasOnlyVariables = sources.filter { !$0.texts.isEmpty }.map(\.source) == [SettingValues.environmentName]
        guard hasOnlyVariables || named.contains(where: { $0.map(isVariable) == true }) else { return message }
        return zip(words, named).map { word, setting -> String in
            guard let setting, isVariable(setting) || given(setting) == nil else { return String(word) }
            return "\(setting.variable)\(setting.kind == .flag ? "=true" : "")\(word.dropFirst(setting.flag.count))"
        }.joined(separator: " ")
    }
}
