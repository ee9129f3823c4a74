// Measures a disturbed window again. Only the noise decides that, never the figure, and the last window always counts.
import Base
import Foundation
import LabCluster
import LabKit
import LoadCore

extension Suite {
    /// The length of one noise check of the idle machine.
    private static let noiseCheckSeconds: Double = 0.6

    /// Calls `measure`, which adds the rows of one window or a point. While those results are disturbed and the budget
    /// lasts, this removes them and calls `measure` again.
    func measureUndisturbed(_ measure: () throws(LoadGenError) -> Void) throws(LoadGenError) {
        let (earlier, began) = (report, MonotonicClock.now())
        try measure()
        let seconds = Self.seconds(since: began)
        var repeats = 0
        while !Interruption.isRequested, plan.mayRepeatWindows, hasSpaceForAnotherWindow,
            let (reason, leads) = record.disturbance(since: earlier),
            let wait = repeatBudget.waitSeconds(windowSeconds: seconds, repeats: repeats, leads: leads)
        {
            let waitBegan = MonotonicClock.now()
            // The trials of a search are one series.
            if plan.rates == nil { progress.recorder.begin("", nil) }
            let isQuiet = awaitQuietMachine(seconds: wait)
            defer { repeatBudget.spend(seconds: Self.seconds(since: waitBegan), wasQuiet: isQuiet) }
            guard !Interruption.isRequested else { return }
            progress.say(
                reason + (isQuiet ? "; measuring it again" : "; the machine is still busy, so the figure stays marked"))
            guard isQuiet else { return }
            try record.measureAgain(since: earlier, because: reason, measure)
            repeats += 1
        }
    }

    private static func seconds(since time: UInt64) -> Double {
        MonotonicClock.seconds(from: time, to: MonotonicClock.now())
    }

    /// False for servers that LoadGen has not started: they get only the load that the user asked for.
    private var hasSpaceForAnotherWindow: Bool {
        let disk = target.cluster.flatMap { try? FileManager.default.attributesOfFileSystem(forPath: $0.folder) }
        return (disk?[.systemFreeSize] as? NSNumber).map { $0.doubleValue > 2 * noise.windowBytes } ?? false
    }

    /// Waits at most this long for the kernel to write the nodes' dirty pages.
    func finishWriteback(seconds: Double) {
        guard let folder = target.cluster?.folder else { return }
        Writeback.finish(folder: folder, seconds: seconds, isInterrupted: { Interruption.isRequested })
    }

    private func awaitQuietMachine(seconds: Double) -> Bool {
        let began = MonotonicClock.now()
        finishWriteback(seconds: seconds)
        repeat {
            noise.beginWindow()
            MonotonicClock.sleep(seconds: Self.noiseCheckSeconds)
            if MeasuredFigure(name: "", noise: noise.endWindow()).severest == nil { return true }
        } while Self.seconds(since: began) < seconds && !Interruption.isRequested
        return false
    }
}
