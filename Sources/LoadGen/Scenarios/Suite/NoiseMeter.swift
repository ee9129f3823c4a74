// Measures the noise of the machine in one window after another.
import Glibc
import LabKit
import LoadCore

/// Measures the machine's noise. Tests replace it with a simulated machine.
protocol NoiseMeter: AnyObject {
    func beginWindow()
    /// The noise since the window began; nil if that is too short to tell.
    func endWindow() -> WindowNoise?
    /// The fastest durable write of the servers' disk, from a new probe; nil if it can't be probed.
    func probeSync() -> Double?
}

/// The noise of the machine that this process runs on.
final class LocalNoiseMeter: NoiseMeter {
    private let servers: () -> [Int32]
    private let knowsServers: Bool
    /// The folder of the servers' data; nil if the servers run elsewhere.
    private let folder: String?
    private let disk: DiskWatch?
    private var log: NoiseLog
    private var bytesBefore: Double = 0

    /// The bytes that the run wrote to the disk in the last window.
    private(set) var windowBytes: Double = 0

    init(folder: String?, knowsServers: Bool, servers: @escaping () -> [Int32]) {
        (self.folder, self.knowsServers, self.servers) = (folder, knowsServers, servers)
        disk = folder.flatMap { DiskWatch(folder: $0) }
        log = NoiseLog(processes: servers())
    }

    /// The bytes that the servers and LoadGen have written. Once a server has ended, its bytes count for this process.
    private var writtenBytes: Double {
        (servers() + [getpid()]).reduce(0) { $0 + Double(ProcessFacts.deviceBytes(of: $1) ?? 0) }
    }

    func beginWindow() {
        log.beginWindow(processes: servers())
        disk?.beginWindow()
        bytesBefore = writtenBytes
    }

    func endWindow() -> WindowNoise? {
        windowBytes = max(0, writtenBytes - bytesBefore)
        let stalled = disk?.stalledShare(ownBytes: windowBytes)
        guard var noise = log.endWindow(processes: servers()) else { return nil }
        noise.diskStall = stalled
        if disk?.knowsDevice == false { noise.isDeviceUnknown = true }
        if !knowsServers { noise.otherLoad = nil }
        return noise
    }

    func probeSync() -> Double? { folder.flatMap { try? DiskFloor.fastestOverwrite(folder: $0) } }

    /// Ends the probe of the disk, and returns what it saw.
    func stop() -> (points: [DiskPoint], text: String)? { disk?.stop() }
}
