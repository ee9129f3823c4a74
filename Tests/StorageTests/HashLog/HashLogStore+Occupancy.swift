// What the tests of the hash log read of its files.
import Synchronization

@testable import Storage

extension HashLogStore {
    /// The number of data files, and the share of their bytes that is dead.
    var occupancy: (files: Int, deadShare: Double) {
        let files = log.state.withLock { $0.files.all }
        let all = files.reduce(0) { $0 + $1.bytes }
        let live = files.reduce(0) { $0 + $1.liveBytes }
        return (files.count, all == 0 ? 0 : Double(all - live) / Double(all))
    }
}
