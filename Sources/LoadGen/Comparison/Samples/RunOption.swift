// The options that a comparison gives to a run of LoadGen. They become words only on a command line or in a report.
import LabScenarios
import LoadCore
import StorageLab

enum RunOption: Hashable, Sendable {
    /// An option as the user has typed it. Only the side's LoadGen can judge it, because that may be another build.
    case typed(String, value: String?)
    case compared(ComparedOption, String)

    // These are for `run`, `failover` and `suite`.
    case duration(Double), warmup(Double), trials(Int), quick, debugOk, headlineOnly, noFailover, readBack
    case nodes(Int), serverFlags([String]), brokers([SocketAddress]), wire(WireProtocol), clients(Int)
    case partitions(Int), batch(Int), recordBytes(Int), topicSetting(String), coldPageCache
    case connections(Int), valueSizes(ClosedRange<Int>)
    case keys(Int), valueBytes(Int), expirySeconds(Int), uniformKeys, onlyScans, scanLength(Int)
    // These are for `storage`, which also takes `valueBytes`.
    case storeKeys(Int), reads(Int), threads(Int), memtableBytes(Int), cacheBytes(Int), noLog
    // These are for `disk`.
    case seconds(Double), fileBytes(Int), file(DiskFileState), depth(Int), logs(Int), direct, dsync, ringAlone

    var name: String { spelling.name }
    /// Nil for a flag.
    var value: String? { spelling.value?.description }
    /// The option as one argument, such as `--clients=8`.
    var word: String { "--" + name + (value.map { "=" + $0 } ?? "") }

    private var spelling: (name: String, value: (any CustomStringConvertible)?) {
        switch self {
        case .typed(let name, let value): (name, value)
        case .compared(let option, let value): (option.rawValue, value)
        case .duration(let seconds): ("duration", seconds)
        case .warmup(let seconds): ("warmup", seconds)
        case .trials(let count): ("trials", count)
        case .quick: ("quick", nil)
        case .debugOk: ("debug-ok", nil)
        case .headlineOnly: ("headline-only", nil)
        case .noFailover: ("no-failover", nil)
        case .readBack: ("read-back", nil)
        case .nodes(let count): ("nodes", count)
        case .serverFlags(let words): ("server-options", ComparisonText.shellLine(words))
        case .brokers(let addresses): ("endpoints", addresses.map { "kafka://\($0)" }.joined(separator: ","))
        case .wire(let wire): ("protocol", wire.rawValue)
        case .clients(let count): ("clients", count)
        case .partitions(let count): ("partitions", count)
        case .batch(let records): ("batch", records)
        case .topicSetting(let setting): ("topic-setting", setting)
        case .recordBytes(let bytes): ("record-size", bytes)
        case .coldPageCache: ("page-cache", "cold")
        case .connections(let count): ("connections", count)
        case .valueSizes(let bytes): ("value-size", "\(bytes.lowerBound)..\(bytes.upperBound)")
        case .keys(let count): ("keys", count)
        case .valueBytes(let bytes): ("value-size", bytes)
        case .expirySeconds(let seconds): ("ttl", seconds)
        case .uniformKeys: ("distribution", "uniform")
        case .onlyScans: ("mix", "scan=100")
        case .scanLength(let keys): ("scan-length", keys)
        case .storeKeys(let count): ("num", count)
        case .reads(let count): ("reads", count)
        case .threads(let count): ("threads", count)
        case .memtableBytes(let bytes): ("write-buffer-size", bytes)
        case .cacheBytes(let bytes): ("cache-size", bytes)
        case .noLog: ("disable-wal", nil)
        case .seconds(let seconds): ("seconds", seconds)
        case .fileBytes(let bytes): ("file-size", bytes)
        case .file(let state): ("file", state.rawValue)
        case .depth(let requests): ("depth", requests)
        case .logs(let count): ("logs", count)
        case .direct: ("direct", nil)
        case .dsync: ("dsync", nil)
        case .ringAlone: ("ring-alone", nil)
        }
    }
}

extension [RunOption] {
    /// The value of the option with this name. The last one counts, as in `run`.
    func value(of name: String) -> String? { last { $0.name == name }?.value }
}
