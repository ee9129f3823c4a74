// Ends a connection that the client has not closed: when the node stops, and when an operator kills it. A library sends
// a whole pipeline again unless each of its commands gets an answer.
import FrontEndKit
import NIOCore

extension RESPConnection {
    /// Answers the whole pipeline that has begun, because a client would send all of it again.
    func drain() {
        flow.channel?.eventLoop.assumeIsolated().scheduleTask(in: RESPLimits.pipelineAtStopMax) { [weak self] in
            self?.end()
        }
    }

    /// Ends the connection after its answers. The commands that wait to start get errors first.
    func end() {
        let isInPipeline = parser.bufferedBytes > 0 || answers.next > pipeline.start + 1 && mayBeInPipeline
        flow.proceed { if intake == .open, refusedCount == nil, !isInPipeline { flow.finish() } else { refuseInput() } }
        endWhenQuiet(by: loopTime + .milliseconds(RESPLimits.answerMillisecondsMax))
    }

    /// The last refusal ends the connection, but the client may send no more, or may never read.
    private func endWhenQuiet(by deadline: NIODeadline) {
        guard flow.stage == .open else { return }
        let before = (parser.bufferedBytes, answers.next)
        flow.channel?.eventLoop.assumeIsolated().scheduleTask(in: RESPAdmission.pipelineTimeMax) { [weak self] in
            guard let self, flow.stage == .open else { return }
            guard loopTime < deadline else { return flow.cut() }
            let isQuiet = refusedCount == 0 && before == (parser.bufferedBytes, answers.next)
            if isQuiet { flow.proceed(after: flow.finish) } else { endWhenQuiet(by: deadline) }
        }
    }
}
