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
    func end() { flow.proceed { if intake == .open, refusedCount == nil { flow.finish() } else { refuseInput() } } }
}
