// Where a number was measured: the machine, the kernel, the file system, the toolchain and the commit. A text field
// that can't be found out says "unknown".
internal import BuildInfo
internal import Foundation
internal import Glibc
internal import ProcessLimits

/// The machine, toolchain and commit of one run.
public struct RunEnvironment: Codable, Hashable, Sendable {
    /// The host name.
    public var host: String
    /// The kernel release.
    public var kernel: String
    /// The CPU's model name.
    public var cpu: String
    /// The number of online processors.
    public var vcpus: Int
    /// The size of physical memory.
    public var memoryBytes: UInt64
    /// The system vendor of a virtual machine (`yes` if it has no name), or `none` without the CPU's hypervisor flag.
    public var hypervisor: String
    /// The type of the file system that holds the nodes' data.
    public var fileSystem: String
    /// The mount options of the data's file system.
    public var mountOptions: String
    /// The version that `swift --version` reports.
    public var swift: String
    /// `release` or `debug`: how this very program was built.
    public var build: String
    /// The checkout's full hash. Outside a checkout it is ``builtCommit``, or "unknown".
    public var commit: String
    /// The git branch, or "unknown" outside a checkout.
    public var branch: String
    /// True when tracked files differed from the commit. Untracked files don't count.
    public var dirty: Bool
    /// The processors that LoadGen and its nodes could use, within affinity and quota; nil in runs of older versions.
    package var usableProcessors: Int?
    /// The memory limit of their control group; nil if there is none.
    package var memoryLimitBytes: UInt64?

    /// The value of a field that could not be determined.
    public static let unknown = "unknown"

    /// Twelve digits of the commit that this program was built from, with `+` if it may have later changes; nil if
    /// unknown.
    public static var builtCommit: String? {
        StrataVersion.commit.isEmpty ? nil : StrataVersion.commit
    }

    /// What `--version` prints: `strata-loadgen 0.15.0 (commit 3f9c1ab00000)`.
    public static var version: String {
        "strata-loadgen \(StrataVersion.number)" + (builtCommit.map { " (commit \($0))" } ?? "")
    }

    /// True when this program was compiled without optimization: its numbers mean nothing.
    public static var isDebugBuild: Bool {
        #if DEBUG
        true
        #else
        false
        #endif
    }

    /// Inspects the machine. Starts `git` and `swift` as short-lived processes.
    /// - Parameters:
    ///   - dataFolder: an existing folder on the file system that will hold the data.
    ///   - checkout: the package's folder, when the program stands in one.
    ///   - built: the commit to record if git knows none.
    public static func capture(
        dataFolder: String, checkout: String?, built: String? = builtCommit
    ) -> RunEnvironment {
        var environment = captureMachine(dataFolder: dataFolder, built: built)
        environment.swift = swiftVersion()
        guard let checkout else { return environment }
        func git(_ arguments: String...) -> String? {
            CommandCapture.run(["git", "-C", checkout] + arguments).flatMap { $0.status == 0 ? $0.text : nil }
        }
        environment.commit = git("rev-parse", "HEAD") ?? environment.commit
        environment.branch = git("rev-parse", "--abbrev-ref", "HEAD") ?? unknown
        environment.dirty = git("status", "--porcelain", "--untracked-files=no")?.isEmpty == false
        return environment
    }

    /// Captures the environment of a program, with the checkout that it was built in.
    /// - Parameters:
    ///   - executable: nil for this program.
    ///   - dataFolder: nil for the current folder.
    package static func ofProgram(_ executable: String? = nil, dataFolder: String? = nil) -> RunEnvironment {
        let executable = executable ?? (try? PackageCheckout.runningExecutable())
        return capture(
            dataFolder: dataFolder ?? FileManager.default.currentDirectoryPath,
            checkout: executable.flatMap { PackageCheckout.containing(executable: $0) })
    }

    /// As ``capture(dataFolder:checkout:built:)``, but starts no process: Swift and the branch stay unknown.
    package static func captureMachine(dataFolder: String, built: String? = builtCommit) -> RunEnvironment {
        let mount = MountTable.own.mount(holding: URL(fileURLWithPath: dataFolder).resolvingSymlinksInPath().path)
        let cpuInfo = SystemFiles.text("/proc/cpuinfo")
        var names = utsname()
        uname(&names)
        return RunEnvironment(
            host: string(names.nodename), kernel: string(names.release),
            cpu: processorName(in: cpuInfo), vcpus: sysconf(Int32(_SC_NPROCESSORS_ONLN)),
            memoryBytes: UInt64(max(0, sysconf(Int32(_SC_PHYS_PAGES)))) * UInt64(max(0, sysconf(Int32(_SC_PAGESIZE)))),
            hypervisor: hypervisor(cpuInfo), fileSystem: mount?.kind ?? unknown,
            mountOptions: mount?.optionsText ?? unknown,
            swift: unknown, build: isDebugBuild ? "debug" : "release", commit: built ?? unknown, branch: unknown,
            dirty: false, usableProcessors: ResourceLimits.own.processors,
            memoryLimitBytes: ResourceLimits.own.memoryLimitBytes)
    }

    /// The processors that a run could use.
    package var processors: Int { usableProcessors ?? vcpus }

    /// `2 vCPU`, or `1 of 2 vCPU`.
    package var processorsText: String { (processors < vcpus ? "\(processors) of " : "") + "\(vcpus) vCPU" }

    /// `24 GiB`, or `0.5 of 24 GiB`.
    package var memoryText: String {
        let limit = memoryLimitBytes.map { NumberText.fixed(Double($0) / 1_073_741_824, 1) + " of " } ?? ""
        return limit + NumberText.fixed(Double(memoryBytes) / 1_073_741_824, 0) + " GiB"
    }

    /// The first seven digits of the commit, for use in names.
    public var shortCommit: String {
        commit == RunEnvironment.unknown ? "nocommit" : String(commit.prefix(7))
    }

    /// On arm64, /proc/cpuinfo has only the numbers of the maker and the model.
    static func processorName(in cpuInfo: String) -> String {
        if let name = field("model name", in: cpuInfo) { return name }
        guard let maker = field("CPU implementer", in: cpuInfo), let part = field("CPU part", in: cpuInfo) else {
            return unknown
        }
        let servers = ["0xd0c": "N1", "0xd49": "N2", "0xd40": "V1", "0xd4f": "V2"]
        if maker == "0x41", let model = servers[part] { return "Arm Neoverse \(model)" }
        return "arm64, implementer \(maker), part \(part)"
    }

    private static func hypervisor(_ cpuInfo: String) -> String {
        guard let flags = field("flags", in: cpuInfo) else { return unknown }
        guard flags.split(separator: " ").contains("hypervisor") else { return "none" }
        let product = trimmed(SystemFiles.text("/sys/class/dmi/id/sys_vendor"))
        return product.isEmpty ? "yes" : product
    }

    private static func swiftVersion() -> String {
        let output = CommandCapture.run(["swift", "--version"])?.text ?? ""
        return output.firstMatch(of: /\bversion (\S+)/).map { String($0.1) } ?? unknown
    }

    static func field(_ name: String, in text: String) -> String? {
        for line in text.split(separator: "\n") where line.hasPrefix(name) {
            let parts = line.split(separator: ":", maxSplits: 1)
            guard parts.count == 2, trimmed(parts[0]) == name else { continue }
            return trimmed(parts[1])
        }
        return nil
    }

    private static func trimmed(_ text: some StringProtocol) -> String {
        text.trimmingCharacters(in: .whitespacesAndNewlines)
    }

    private static func string<Name>(_ name: Name) -> String {
        withUnsafeBytes(of: name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    }
}
