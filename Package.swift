// swift-tools-version: 6.2
// Strata's package: one target per folder of Sources, so that the compiler holds every module boundary.
import PackageDescription

let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableExperimentalFeature("Lifetimes"),
    // Checks of exclusive access at run time cost a twentieth of a request. Debug builds, and so CI, keep them.
    .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
    // One release build serves the programs and their tests; see decision 29.
    .unsafeFlags(["-enable-testing"], .when(configuration: .release)),
]

/// For tests, and for code that no request and no measurement runs through. It compiles in a third of the time.
let unoptimized = settings + [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// The engine is optimised in debug builds too, with its assertions on: simulations then take a fraction of the time.
/// UNOPTIMIZED=1 turns that off, for a debugger. The last line keeps a whole-module build within SwiftPM's debug plan.
let optimized = [
    "-O", "-assert-config", "Debug",
    "-whole-module-optimization", "-num-threads", "2", "-disable-batch-mode", "-suppress-remarks",
]
let engineSettings =
    settings
    + (Context.environment["UNOPTIMIZED"] == nil ? [.unsafeFlags(optimized, .when(configuration: .debug))] : [])

func module(_ name: String, in folder: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(name: name, dependencies: dependencies, path: "Sources/\(folder)\(name)", swiftSettings: engineSettings)
}

func library(_ name: String, in folder: String, pkgConfig: String, apt: String) -> Target {
    .systemLibrary(name: name, path: "Sources/\(folder)/\(name)", pkgConfig: pkgConfig, providers: [.apt([apt])])
}

func disk(_ name: String, _ needs: [Target.Dependency] = []) -> Target { module(name, in: "IOBackends/", needs) }

func engine(_ name: String, _ needs: [Target.Dependency] = []) -> Target { module(name, in: "Engine/", needs) }

/// A library outside the engine.
func part(
    _ name: String, in folder: String, _ dependencies: [Target.Dependency], _ settings: [SwiftSetting] = settings,
    exclude: [String] = []
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Sources/\(folder)", exclude: exclude, swiftSettings: settings)
}

func program(
    _ name: String, in path: String, _ dependencies: [Target.Dependency], _ settings: [SwiftSetting] = unoptimized,
    exclude: [String] = []
) -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: path, exclude: exclude, swiftSettings: settings)
}

func support(
    _ name: String, in path: String, _ dependencies: [Target.Dependency], _ settings: [SwiftSetting] = unoptimized
) -> Target { .target(name: name, dependencies: dependencies, path: path, swiftSettings: settings) }

func tests(_ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["SuiteTraits"], path: "Tests/\(name)", exclude: exclude,
        swiftSettings: unoptimized)
}

let grpcCore = Target.Dependency.product(name: "GRPCCore", package: "grpc-swift-2")
let protobuf = Target.Dependency.product(name: "SwiftProtobuf", package: "swift-protobuf")
let grpc: [Target.Dependency] = [grpcCore, protobuf, .product(name: "GRPCProtobuf", package: "grpc-swift-protobuf")]
/// It waits for TLS and for certificates, so only a module that opens connections should depend on it.
let grpcTransport = Target.Dependency.product(name: "GRPCNIOTransportHTTP2", package: "grpc-swift-nio-transport")
let nio = ["NIOCore", "NIOPosix"].map { Target.Dependency.product(name: $0, package: "swift-nio") }
let http2 = ["NIOHTTP2", "NIOHPACK"].map { Target.Dependency.product(name: $0, package: "swift-nio-http2") }
let httpClient: [Target.Dependency] = [.product(name: "AsyncHTTPClient", package: "async-http-client")]
let tls: [Target.Dependency] = [
    .product(name: "NIOSSL", package: "swift-nio-ssl"), .product(name: "NIOTLS", package: "swift-nio"),
]
let cryptography: [Target.Dependency] = [
    .product(name: "Crypto", package: "swift-crypto"),
    .product(name: "CryptoExtras", package: "swift-crypto"),
    .product(name: "X509", package: "swift-certificates"),
]
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let histogram = Target.Dependency.product(name: "Histogram", package: "hdrhistogram-swift")
let hummingbird = Target.Dependency.product(name: "Hummingbird", package: "hummingbird")
let httpTypes = Target.Dependency.product(name: "HTTPTypes", package: "swift-http-types")
let nioHTTPTypes = Target.Dependency.product(name: "NIOHTTPTypes", package: "swift-nio-extras")
let http1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let embeddedNIO = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let yaml = Target.Dependency.product(name: "Yams", package: "Yams")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let signals = Target.Dependency.product(name: "UnixSignals", package: "swift-service-lifecycle")
let system = Target.Dependency.product(name: "SystemPackage", package: "swift-system")
let tracing = Target.Dependency.product(name: "Tracing", package: "swift-distributed-tracing")

let belowNode: [Target.Dependency] = [
    "AccessControl", "Base", "Broker", "Cluster", "ConsumerGroups", "FileIO", "GroupService", "KeyValue", "Raft",
    "Records", "SegmentedLog", "Storage",
]
let node = belowNode + ["StrataNode"]

func benchmarks(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies + [.product(name: "Benchmark", package: "benchmark")],
        path: "Benchmarks/\(name)", swiftSettings: settings,
        plugins: [.plugin(name: "BenchmarkPlugin", package: "benchmark")])
}

// What `Server --version` says. Scripts/build and images set STRATA_COMMIT; else it is the commit at which this file
// was last evaluated. A '+' says that the build may have more.
let named = Context.environment["STRATA_COMMIT"] ?? Context.gitInformation.map { $0.currentCommit + "+" } ?? ""
let commit = named.prefix(12).filter(\.isHexDigit) + (named.hasSuffix("+") ? "+" : "")
let commitMacro = CSetting.define("STRATA_COMMIT", to: "\"\(commit)\"")

let package = Package(
    name: "strata",
    products: [
        .executable(name: "Server", targets: ["Server"]),
        .executable(name: "LoadGen", targets: ["LoadGen"]),
        .library(name: "StrataClient", targets: ["StrataClient"]),
        .library(
            name: "StrataEngine",
            targets: [
                "FileIO", "PosixIO", "UringIO", "IOBackend", "SimulatedIO", "FaultyIO", "Memory", "SegmentedLog",
                "Storage", "Raft",
            ]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.3"),
        .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-extras", from: "1.35.2"),
        .package(url: "https://github.com/apple/swift-nio-http2", from: "1.46.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0"),
        .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
        .package(url: "https://github.com/grpc/grpc-swift-2", from: "2.4.3"),
        .package(url: "https://github.com/grpc/grpc-swift-nio-transport", from: "2.9.2"),
        .package(url: "https://github.com/grpc/grpc-swift-protobuf", from: "2.4.1"),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1", traits: ["FullFoundation"]),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
        .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        library("CLiburing", in: "IOBackends", pkgConfig: "liburing", apt: "liburing-dev"),
        library("CJemalloc", in: "Engine", pkgConfig: "jemalloc", apt: "libjemalloc-dev"),
        library("CLz4", in: "Engine", pkgConfig: "liblz4", apt: "liblz4-dev"),
        library("CZstd", in: "Engine", pkgConfig: "libzstd", apt: "libzstd-dev"),
        library("CZlib", in: "Engine", pkgConfig: "zlib", apt: "zlib1g-dev"),
        library("CNghttp2", in: "Server", pkgConfig: "libnghttp2", apt: "libnghttp2-dev"),
        .target(
            name: "CLua", path: "Sources/Server/CLua", cSettings: [.define("_GNU_SOURCE")],
            linkerSettings: [.linkedLibrary("lua5.1-cjson"), .linkedLibrary("lua5.1")]),
        .systemLibrary(name: "CLinux", path: "Sources/Server/CLinux"),
        .target(name: "CSwiftRuntime", path: "Sources/Server/CSwiftRuntime"),
        .target(name: "CEngine", path: "Sources/Support/CEngine", cSettings: [.define("_GNU_SOURCE")]),
        .target(name: "CBuildInfo", path: "Sources/Support/CBuildInfo", cSettings: [commitMacro]),
        part("BuildInfo", in: "Support/BuildInfo", ["CBuildInfo"]),
        .target(name: "CEmbeddedFiles", path: "Sources/Support/CEmbeddedFiles"),
        part("EmbeddedFiles", in: "Support/EmbeddedFiles", ["CEmbeddedFiles"]),
        module("Base", in: "Support/", ["CEngine"]),
        disk("FileIO"),
        disk("PosixIO", ["Base", "FileIO"]),
        disk("UringIO", ["FileIO", "PosixIO", "CLiburing"]),
        disk("IOBackend", ["FileIO", "PosixIO", "UringIO"]),
        disk("SimulatedIO", ["Base", "FileIO"]),
        disk("FaultyIO", ["Base", "FileIO"]),

        engine("Telemetry"),
        engine("Memory", ["CEngine", "CJemalloc"]),
        engine("Records", ["CEngine", "CLz4", "CZstd", "CZlib"]),
        engine("SegmentedLog", ["Base", "FileIO", "CEngine"]),
        engine("Storage", ["Base", "SegmentedLog", "FileIO", "Memory", "CEngine", "CLz4", "CZstd"]),
        engine("Raft"),
        engine("Cluster", ["Base", "Raft", "SegmentedLog", "FileIO", "Memory", "CEngine"]),
        engine("ReplicatedStore", ["Base", "Cluster", "Storage", "SegmentedLog", "Raft", "FileIO"]),
        engine("KeyValue", ["Base", "Cluster", "ReplicatedStore", "Storage", "SegmentedLog", "Raft", "FileIO"]),
        engine("AccessControl", ["Base"]),
        engine("Broker", ["AccessControl", "Base", "Cluster", "Records", "SegmentedLog", "Raft", "FileIO", "CEngine"]),
        engine("ConsumerGroups", ["Base"]),
        engine(
            "GroupService",
            ["Base", "Cluster", "ConsumerGroups", "ReplicatedStore", "Storage", "SegmentedLog", "Raft"]),
        part("StrataNode", in: "Engine/Node", belowNode + ["ReplicatedStore"], engineSettings),

        part(
            "StrataProtocol", in: "Protocols/GRPC", ["EmbeddedFiles"] + grpc,
            exclude: ["Proto", "Generated/descriptors.binpb"]),
        part(
            "StrataClient", in: "Client", ["Records", "StrataProtocol", "UserInput", grpcTransport] + grpc + nio + tls),
        part("KafkaProtocol", in: "Protocols/Kafka", [nio[0]]),
        part("LabInstruments", in: "LoadGen/Instruments", ["Base", "CZlib", "ProcessLimits", histogram]),
        part(
            "LabKit", in: "LoadGen/Reports",
            ["Base", "BuildInfo", "LabInstruments", "ProcessLimits", "Telemetry", "UserInput"], unoptimized),
        part("UserInput", in: "Support/UserInput", []),
        part("ProcessLimits", in: "Support/ProcessLimits", []),
        part("DocumentInput", in: "Support/DocumentInput", [yaml]),
        part("CommandOptions", in: "Support/CommandOptions", [arguments]),

        part(
            "ServerConfig", in: "Server/Configuration",
            [
                "Base", "Cluster", "DocumentInput", "FaultyIO", "FileIO", "IOBackend", "Memory", "ProcessLimits",
                "Raft", "Storage", "Telemetry", "UserInput", arguments, logging,
            ] + nio),
        part(
            "FrontEndKit", in: "Server/FrontEnds/Shared",
            [
                "AccessControl", "Base", "Broker", "BuildInfo", "CLinux", "Cluster", "KeyValue", "PosixIO", "Raft",
                "Records", "ServerConfig", "Telemetry", "UserInput", embeddedNIO, grpcCore, httpTypes, lifecycle,
                logging, system, tracing,
            ] + nio + tls + cryptography),
        part(
            "PeerNetworking", in: "Server/PeerTransport",
            [
                "Base", "Cluster", "FrontEndKit", "Raft", "ServerConfig", "StrataClient", "StrataProtocol", "UserInput",
                grpcTransport, lifecycle, logging,
            ] + grpc + nio + tls),
        part(
            "ServerRuntime", in: "Server/Runtime",
            [
                "AccessControl", "Base", "Broker", "BuildInfo", "CJemalloc", "CSwiftRuntime", "Cluster",
                "ConsumerGroups", "FileIO", "FrontEndKit", "GroupService", "KeyValue", "Memory", "PeerNetworking",
                "PosixIO", "ProcessLimits", "Raft", "ReplicatedStore", "SegmentedLog", "ServerConfig", "Storage",
                "StrataClient", "StrataNode", "StrataProtocol", "Telemetry", "UserInput", grpcTransport, lifecycle,
                logging, signals,
            ] + grpc),
        part(
            "RESPFrontEnd", in: "Server/FrontEnds/RESP",
            [
                "AccessControl", "Base", "BuildInfo", "CLua", "Cluster", "FrontEndKit", "KeyValue", "Memory",
                "ServerConfig", cryptography[0], lifecycle, logging,
            ] + nio),
        part(
            "EtcdFrontEnd", in: "Server/FrontEnds/Etcd",
            [
                "AccessControl", "Base", "Cluster", "FrontEndKit", "KeyValue", "Raft", "ServerConfig", "StrataProtocol",
                grpcCore, httpTypes, nioHTTPTypes, protobuf, tracing,
            ] + nio),
        part(
            "GRPCFrontEnd", in: "Server/FrontEnds/GRPC",
            [
                "AccessControl", "Base", "Broker", "CNghttp2", "Cluster", "ConsumerGroups", "EtcdFrontEnd",
                "FrontEndKit", "GroupService", "KeyValue", "Raft", "Records", "ServerConfig", "StrataClient",
                "StrataNode", "StrataProtocol", lifecycle, logging,
            ] + grpc + nio),
        part(
            "KafkaFrontEnd", in: "Server/FrontEnds/Kafka",
            [
                "AccessControl", "Base", "Broker", "Cluster", "ConsumerGroups", "FrontEndKit", "GroupService",
                "KafkaProtocol", "Records", "ServerConfig", logging,
            ] + nio),
        part(
            "HTTPFrontEnd", in: "Server/FrontEnds/HTTP",
            [
                "AccessControl", "Base", "Broker", "BuildInfo", "Cluster", "DocumentInput", "EtcdFrontEnd",
                "FrontEndKit", "KeyValue", "Raft", "ServerConfig", "StrataNode", "UserInput", http1, hummingbird,
                lifecycle, logging,
            ] + nio),
        part(
            "WebConsole", in: "Server/Console",
            [
                "AccessControl", "Broker", "Cluster", "ConsumerGroups", "EmbeddedFiles", "FileIO", "FrontEndKit",
                "GroupService", "HTTPFrontEnd", "KeyValue", "PeerNetworking", "Raft", "ServerConfig", "ServerRuntime",
                "Storage", "StrataNode", "Telemetry", hummingbird, lifecycle,
            ] + nio + cryptography, unoptimized, exclude: ["Page"]),
        part(
            "ServerCommands", in: "Server/Commands",
            [
                "AccessControl", "Base", "Broker", "BuildInfo", "CLinux", "Cluster", "CommandOptions", "ConsumerGroups",
                "DocumentInput", "FileIO", "FrontEndKit", "IOBackend", "KeyValue", "PosixIO", "ProcessLimits", "Raft",
                "SegmentedLog", "ServerConfig", "Storage", "StrataClient", "StrataNode", "StrataProtocol", "UserInput",
                arguments, grpcTransport, http1, signals,
            ] + grpc + nio + httpClient + tls),
        part(
            "ServerProgram", in: "Server/Program",
            [
                "BuildInfo", "Cluster", "CommandOptions", "EtcdFrontEnd", "FaultyIO", "FileIO", "FrontEndKit",
                "GRPCFrontEnd", "HTTPFrontEnd", "IOBackend", "KafkaFrontEnd", "PeerNetworking", "RESPFrontEnd",
                "ServerCommands", "ServerConfig", "ServerRuntime", "StrataNode", "UserInput", "WebConsole", arguments,
                lifecycle, logging, signals,
            ] + nio),
        program("Server", in: "Sources/Server/Main", ["ServerProgram"], settings),

        part(
            "LoadCore", in: "LoadGen/Core",
            [
                "Base", "IOBackend", "KafkaProtocol", "LabKit", "Memory", "ProcessLimits", "Records", "Storage",
                "StrataClient", "StrataProtocol", "UserInput", arguments, embeddedNIO, protobuf,
            ] + nio + http2 + tls),
        part(
            "LabCluster", in: "LoadGen/Cluster",
            ["Base", "EmbeddedFiles", "LabKit", "LoadCore", "StrataClient", "UserInput", arguments, http1] + nio
                + httpClient + tls + cryptography,
            exclude: ["Faults/ClockShift/clock-shift.c"]),
        part(
            "StorageLab", in: "LoadGen/Storage",
            [
                "Base", "CommandOptions", "FileIO", "IOBackend", "LabCluster", "LabKit", "LoadCore", "Memory",
                "Storage", "Telemetry", "UringIO", "UserInput", arguments,
            ]),
        part(
            "LabScenarios", in: "LoadGen/Scenarios",
            [
                "Base", "CommandOptions", "LabCluster", "LabKit", "LoadCore", "Memory", "ProcessLimits", "Records",
                "Storage", "StrataClient", "StrataProtocol", "UserInput", arguments, http1, protobuf,
            ] + nio + httpClient),
        part(
            "LabComparison", in: "LoadGen/Comparison",
            [
                "Base", "CommandOptions", "LabCluster", "LabKit", "LabScenarios", "LoadCore", "StorageLab", "Telemetry",
                "UserInput", arguments,
            ], unoptimized),
        part(
            "LoadGenCommands", in: "LoadGen/Commands",
            [
                "Base", "CommandOptions", "DocumentInput", "LabCluster", "LabComparison", "LabKit", "LabScenarios",
                "LoadCore", "StorageLab", "UserInput", arguments,
            ], unoptimized),
        program("LoadGen", in: "Sources/LoadGen/Main", ["LoadGenCommands"], settings),
        .target(name: "Programs", dependencies: ["Server", "LoadGen"], path: "Sources/Support/Programs"),

        program("EventStream", in: "Examples/EventStream", ["StrataClient"]),
        program("KeyValueStore", in: "Examples/KeyValueStore", ["StrataClient"]),
        program("LockAndWatch", in: "Examples/LockAndWatch", ["StrataClient"]),
        program("EmbeddedEngine", in: "Examples/EmbeddedEngine", ["FileIO", "PosixIO", "SegmentedLog", "Storage"]),

        support("TestSupport", in: "Tests/TestSupport", ["FileIO", "PosixIO", "UringIO"]),
        support("SuiteTraits", in: "Tests/SuiteTraits", []),
        tests("BaseTests", ["Base"]),
        tests("CommandOptionsTests", ["CommandOptions", arguments]),
        tests("PosixIOTests", ["PosixIO", "FileIO", "TestSupport"]),
        tests("SimulatedIOTests", ["Base", "FaultyIO", "SimulatedIO", "PosixIO", "UringIO", "FileIO", "TestSupport"]),
        tests("UringIOTests", ["UringIO", "FileIO", "TestSupport"]),
        tests("TelemetryTests", ["Telemetry", "TestSupport"]),
        tests("MemoryTests", ["Memory"]),
        tests("RecordsTests", ["Records", "CEngine", "CLz4", "CZstd", "CZlib"]),
        tests(
            "SegmentedLogTests",
            ["Base", "SegmentedLog", "SimulatedIO", "PosixIO", "FileIO", "CEngine", "TestSupport"]),
        program(
            "KilledWriter", in: "Tests/StorageTests/KilledWriter",
            ["Storage", "FileIO", "UringIO", "IOBackend", "Memory"]),
        tests(
            "StorageTests",
            [
                "Base", "Storage", "SegmentedLog", "SimulatedIO", "PosixIO", "UringIO", "FileIO", "Memory", "CEngine",
                "TestSupport", "KilledWriter",
            ], exclude: ["KilledWriter", "Releases/Writer"]),
        support("RaftSimulation", in: "Tests/Simulation/RaftSimulation", ["Raft"], engineSettings),
        program("RaftCheck", in: "Tests/Simulation/RaftCheck", ["Raft", "RaftSimulation"], settings),
        support("KeyCalls", in: "Tests/KeyCalls", ["Cluster", "KeyValue"], settings),
        support(
            "SteppedNodes", in: "Tests/SteppedNodes",
            ["Cluster", "FileIO", "KeyCalls", "KeyValue", "Raft", "SimulatedIO", "Storage", "StrataNode"]),
        support("RaftTrio", in: "Benchmarks/RaftTrio", ["Raft"], settings),
        program(
            "HotPaths", in: "Benchmarks/HotPaths",
            node + [
                "FrontEndKit", "GRPCFrontEnd", "KafkaFrontEnd", "KafkaProtocol", "KeyCalls", "Memory", "PeerNetworking",
                "RaftTrio", "RESPFrontEnd", "ServerConfig", "SimulatedIO", "StrataProtocol", "Telemetry", embeddedNIO,
                logging,
            ] + nio + [protobuf], settings, exclude: ["counts.tsv"]),
        program("ClientRate", in: "Benchmarks/ClientRate", ["StrataClient"], settings),
        tests("RaftTests", ["Raft", "RaftSimulation"], exclude: ["Scenarios"]),
        tests(
            "KeyValueTests",
            ["Base", "KeyValue", "Cluster", "Raft", "SegmentedLog", "Storage", "SimulatedIO", "FileIO"]),
        tests(
            "BrokerTests",
            ["AccessControl", "Base", "Broker", "Cluster", "Raft", "Records", "SegmentedLog", "SimulatedIO", "FileIO"]),
        tests("ConsumerGroupsTests", ["ConsumerGroups", "Base"]),
        tests(
            "GroupServiceTests",
            [
                "Base", "GroupService", "ConsumerGroups", "Cluster", "ReplicatedStore", "Storage", "SegmentedLog",
                "Raft", "SimulatedIO", "FileIO",
            ]),
        tests(
            "ClusterTests", ["Base", "CEngine", "Cluster", "Raft", "SegmentedLog", "SimulatedIO", "FileIO", "Memory"]),
        tests("NodeTests", node + ["KeyCalls", "Memory", "SimulatedIO", "SteppedNodes"]),
        support(
            "NodeSimulation", in: "Tests/Simulation/NodeSimulation",
            node + ["FrontEndKit", "LabKit", "ReplicatedStore", "SimulatedIO", nio[0]], engineSettings),
        tests("SimulationTests", node + ["KeyCalls", "LabKit", "NodeSimulation", "SimulatedIO"]),
        tests("WholeClusterTests", node + ["KeyCalls", "NodeSimulation", "SimulatedIO"]),
        tests(
            "ServerTests",
            node + [
                "BuildInfo", "CJemalloc", "CommandOptions", "DocumentInput", "EtcdFrontEnd", "FaultyIO", "FrontEndKit",
                "GRPCFrontEnd", "HTTPFrontEnd", "KafkaFrontEnd", "KafkaProtocol", "KeyCalls", "PeerNetworking",
                "PosixIO", "ProcessLimits", "RESPFrontEnd", "ServerCommands", "ServerConfig", "ServerProgram",
                "ServerRuntime", "SimulatedIO", "SteppedNodes", "StrataClient", "StrataProtocol", "Telemetry",
                "TestSupport", "UserInput", "WebConsole", arguments, embeddedNIO, grpcTransport, http1, hummingbird,
                lifecycle, logging, tracing,
            ] + grpc + nio + http2 + tls + cryptography),
        tests(
            "ClientTests",
            ["Records", "StrataClient", "StrataProtocol", "TestSupport", "UserInput", grpcTransport] + grpc + nio),
        tests("KafkaProtocolTests", ["Base", "KafkaProtocol"] + nio),
        tests(
            "LabKitTests", ["Base", "LabInstruments", "LabKit", "Telemetry", "UserInput", histogram],
            exclude: ["Fixtures"]),
        tests(
            "LoadGenTests",
            [
                "Base", "CommandOptions", "IOBackend", "KafkaProtocol", "LabCluster", "LabComparison", "LabInstruments",
                "LabKit", "LabScenarios", "LoadCore", "LoadGenCommands", "Memory", "ProcessLimits", "Records",
                "Storage", "StorageLab", "StrataProtocol", "TestSupport", "UserInput", arguments,
            ] + grpc),
        tests("InterfaceTests", ["Server", "LoadGen", "SimulatedIO", "StrataProtocol", "TestSupport", protobuf]),
        tests(
            "StoredDataTests",
            ["LoadGen", "Server", "StrataClient", "StrataProtocol", "TestSupport", grpcTransport] + grpc),
        tests("SmokeTests", ["Server", "TestSupport"]),
        tests(
            "ClusterProcessTests",
            [
                "Server", "LoadGen", "FileIO", "LabCluster", "LabKit", "LoadCore", "PosixIO", "SegmentedLog",
                "ProcessLimits", "StrataClient", "TestSupport", "LockAndWatch",
            ]),
        tests("TimeBoundTests", ["Base", "LabCluster", "LabKit", "LoadCore", "StrataClient", "TestSupport"]),
        tests("LongTests", ["Server", "LoadGen", "StrataClient", "TestSupport"]),
    ]
)

// The micro suites and their library are built only when they are asked for: STRATA_BENCHMARKS=1 swift package
// benchmark.
if Context.environment["STRATA_BENCHMARKS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/ordo-one/benchmark", from: "1.38.1", traits: []))
    package.targets += [
        benchmarks("MemoryBenchmarks", ["Memory", "CEngine"]),
        benchmarks("StorageBenchmarks", ["Base", "Storage", "Memory", "PosixIO", "FileIO"]),
        benchmarks("LogBenchmarks", ["SegmentedLog", "FileIO", "PosixIO"]),
        benchmarks("RaftBenchmarks", ["Raft", "RaftTrio"]),
    ]
}

// The DocC plugin is fetched only when it is asked for: STRATA_DOCS=1 swift package generate-documentation.
if Context.environment["STRATA_DOCS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-docc-plugin", from: "1.5.0"))
}

// The parsers' fuzzer is there only with FUZZER=1, so that a plain `swift build` does not compile it.
if Context.environment["FUZZER"] != nil {
    package.targets.append(
        program(
            "ParserFuzz", in: "Tests/Fuzz",
            node + [
                "CEngine", "DocumentInput", "EtcdFrontEnd", "FrontEndKit", "GRPCFrontEnd", "HTTPFrontEnd",
                "KafkaProtocol", "Memory", "PeerNetworking", "RESPFrontEnd", "ServerConfig", "SimulatedIO",
                "StrataProtocol", "TestSupport", embeddedNIO, logging,
            ] + grpc + nio))
}

// By these variables Scripts/mutants builds a module with bugs that can be turned on.
let mutants = ["KEYSPACE_MUTANTS": "KeyValue", "TRANSACTION_MUTANTS": "Broker", "REQUEST_MUTANTS": "FrontEndKit"]
for (variable, name) in mutants where Context.environment[variable] != nil {
    package.targets.first { $0.name == name }?.swiftSettings?.append(.define(variable))
}

// SwiftPM links all tests into one program. It holds the first tier, or the targets in TEST_TARGETS, as in "A,B".
let laterTiers = ["ClusterProcessTests", "LongTests", "TimeBoundTests"]
let chosenTests = Context.environment["TEST_TARGETS"]?.split(separator: ",").map(String.init)
package.targets.removeAll { $0.isTest && !(chosenTests?.contains($0.name) ?? !laterTiers.contains($0.name)) }

// SwiftPM compiles a module again only if one of its direct dependencies has changed. But a module knows the layout of
// types further down too, and would read their fields at the old offsets. So each module depends on all our Swift
// libraries below it. DIRECT_DEPENDENCIES=1 leaves the lists as they are written, for Tests/Scripts/check-style.
if Context.environment["DIRECT_DEPENDENCIES"] == nil {
    func names(in dependencies: [Target.Dependency]) -> [String] {
        dependencies.compactMap { if case .byNameItem(let name, _) = $0 { name } else { nil } }
    }
    let libraries = package.targets.filter { $0.type == .regular && $0.swiftSettings != nil }
    let below = Dictionary(uniqueKeysWithValues: libraries.map { ($0.name, names(in: $0.dependencies)) })
    for target in package.targets {
        var known = Set(names(in: target.dependencies))
        var waiting = known.sorted()
        while let next = waiting.popLast() {
            let new = (below[next] ?? []).filter { below[$0] != nil && known.insert($0).inserted }
            target.dependencies += new.map { .byName(name: $0) }
            waiting += new
        }
    }
}
