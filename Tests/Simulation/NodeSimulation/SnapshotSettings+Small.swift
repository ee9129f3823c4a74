// Settings with which a few kilobytes of log lead to a snapshot.
@testable import Cluster

extension SnapshotSettings {
    static var small: SnapshotSettings {
        var settings = SnapshotSettings()
        settings.logRetainedBytes = 32 * 1024
        settings.logRetainedForLiveBytes = 48 * 1024
        settings.compactionInterval = 50_000_000
        settings.chunkBytes = 4 * 1024
        settings.windowBytes = 16 * 1024
        settings.bytesPerSecond.value = 1 << 20
        settings.syncBytes = 16 * 1024
        settings.retryInterval = 200_000_000
        settings.timeout = 1_500_000_000
        settings.checkpointLifetime = 3_000_000_000
        return settings
    }
}
