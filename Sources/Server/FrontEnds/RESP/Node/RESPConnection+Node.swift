// Answers the commands about the node and its other clients. Those that need other event loops, or the end of an
// election, suspend their connection, and block no loop. It also sends clients away from a node that can't serve.
import Base
import Cluster
import FrontEndKit
import NIOCore

extension RESPConnection {
    /// How often a discovery that waits for an election looks at the node.
    private static let discoveryPeriod: TimeAmount = .milliseconds(10)

    var isMaster: Bool { information.failover.isMaster(for: flow.channel?.remoteAddress) }

    /// Returns false if the request has to wait for those in flight.
    func start(_ request: RESPNodeRequest, _ parser: RESPParser) -> Bool {
        let information = information
        switch request {
        case .role: return runOrQueue(RESPPlan(information.role(isMaster: isMaster)), parser)
        case .settings(let patterns): return runOrQueue(RESPPlan(information.settings(matching: patterns)), parser)
        case .slowLog(let question):
            guard transaction.isOpen || answers.inFlight == 0 else { return false }
            let plan = RESPPlan(steps: []) { _ in information.slowLog.answer(question) }
            return runOrQueue(plan, parser, replyBytes: RESPLimits.slowLogBytes)
        case .subscribe(let kind, let names): reply(client.subscribe(kind, names, version: answers.version))
        case .unsubscribe(let kind, let names):
            reply(client.unsubscribe(kind, names, version: answers.version))
        case .sentinel(let question):
            return suspend { self.discover(question, on: $0, until: $0.now + information.failover.graceTime) }
        case .listClients(let filter): return suspend { self.list(filter, on: $0) }
        case .killClients(let filter, let isOldForm):
            return suspend { self.kill(filter, isOldForm: isOldForm, on: $0) }
        }
        return true
    }

    // MARK: Sentinel

    /// During an election, the answer waits. A refusal would make the library leave a node that serves in a moment.
    private func discover(_ question: RESPSentinel.Question, on loop: any EventLoop, until end: NIODeadline) {
        guard let channel = flow.channel else { return }
        let answer: RESPReply
        switch information.failover.standing {
        case .serving:
            information.failover.noteNamed(to: channel.remoteAddress)
            answer = information.sentinel(reachedAt: channel.localAddress).answer(question)
        case .undecided where loop.now < end:
            loop.assumeIsolated().scheduleTask(in: Self.discoveryPeriod) {
                self.discover(question, on: loop, until: end)
            }
            return
        case .undecided: answer = RESPSentinel.refusal(of: question, problem: "the node is not healthy")
        case .away(let problem): answer = RESPSentinel.refusal(of: question, problem: problem)
        }
        resume(with: .reply(answer))
    }

    /// Answers a command that a subscriber can't send as usual, and returns whether it was one.
    func answersSubscriber(_ parser: RESPParser) -> Bool {
        guard answers.version == 2, let answer = RESPSubscriptions.screen(parser) else { return false }
        reply(answer)
        return true
    }

    /// Acts on a check of the node.
    func follow(_ news: RESPFailover.News) {
        if news.hasTurned { followStanding() }
        guard news.hasLostPeer, flow.stage == .open, flow.isWritable, !client.subscriptions.isEmpty else { return }
        // Jedis asks no node again until it hears this.
        let text = information.sentinel(reachedAt: flow.channel?.localAddress).announcement
        guard let messages = client.subscriptions.messages(announcing: text, version: answers.version) else { return }
        information.failover.noteNamed(to: flow.channel?.remoteAddress)
        reply(messages)
        flow.proceed()
    }

    // MARK: Clients

    @inline(never)  // Few commands are slow.
    func noteSlow(_ head: RESPCommandHead, nanoseconds: UInt64) {
        information.slowLog.add(head, nanoseconds: nanoseconds, from: client.address, clientName: client.name)
    }

    /// - Parameter inputBytes: the parser's bytes, which the caller knows because a pass may have borrowed the parser.
    func summary(inputBytes: Int) -> RESPClientSummary {
        let time = MonotonicClock.now()
        func seconds(since start: UInt64) -> Int {
            Int((time - min(time, start)) / MonotonicClock.nanosecondsPerSecond)
        }
        var summary = RESPClientSummary()
        (summary.address, summary.localAddress) = (flow.channel?.remoteAddress, flow.channel?.localAddress)
        (summary.user, summary.version) = (access.caller.user ?? "default", answers.version)
        summary.ageSeconds = seconds(since: client.connected)
        summary.idleSeconds = seconds(since: max(now, client.connected))
        summary.queuedCommands = transaction.isOpen ? transaction.queuedCount : nil
        (summary.inputBytes, summary.inFlightBytes) = (inputBytes + transaction.queuedBytes, answers.inFlightBytes)
        summary.outputBytes = answers.heldBytes + flow.unsentBytes
        (summary.commandCount, summary.lastCommand) = (answers.next, lastRow.map { RESPCommand.all[$0].name })
        return client.completing(summary)
    }

    /// Nil if the filter leaves the connection out, or if it is ending.
    private func summary(if filter: RESPClientFilter, askedBy asker: UInt64) -> RESPClientSummary? {
        let summary = summary(inputBytes: parser.bufferedBytes)
        return flow.stage == .open && filter.matches(summary, askedBy: asker) ? summary : nil
    }

    private func list(_ filter: RESPClientFilter, on loop: any EventLoop) {
        let lines = information.connections.visit(from: loop) { [asker = client.id] connection in
            connection.summary(if: filter, askedBy: asker).map { (id: $0.id, text: $0.line) }
        }
        wait(for: lines) { [self] lines in
            var text: [UInt8] = []
            for line in lines.sorted(by: { $0.id < $1.id }) { text += line.text.utf8 }
            resume(with: .reply(.verbatim(text)))
        }
    }

    /// A connection first answers the commands that it has read. Otherwise its library would send them again.
    private func kill(_ filter: RESPClientFilter, isOldForm: Bool, on loop: any EventLoop) {
        let asker = client.id
        let killed = information.connections.visit(from: loop) { connection -> UInt64? in
            guard let id = connection.summary(if: filter, askedBy: asker)?.id else { return nil }
            connection.client.isKilled = true
            if id != asker { connection.end() }
            return id
        }
        wait(for: killed) { [self] ids in
            let old: RESPReply = ids.isEmpty ? .error("ERR No such client") : .ok
            resume(with: .reply(isOldForm ? old : .integer(ids.count)))
            if ids.contains(asker) { flow.proceed(after: flow.finish) }
        }
    }

    /// Calls `body` with the results of all loops, or answers with an error if one of them is stuck.
    private func wait<Value: Sendable>(for visit: EventLoopFuture<[Value]>, then body: @escaping ([Value]) -> Void) {
        var isLate = false
        let deadline = visit.eventLoop.assumeIsolated().scheduleTask(in: RESPLimits.visitTimeMax) { [self] in
            isLate = true
            resume(with: .reply(.error("ERR a thread of this node is stuck, and its clients were not reached yet")))
        }
        visit.assumeIsolated().whenSuccess { values in
            deadline.cancel()
            if !isLate { body(values) }
        }
    }
}

// MARK: - A node that can't serve

extension RESPConnection {
    /// Sends the client away if the node can't serve it, or lets it stay again. Its requests in flight get their errors
    /// now, because a node that is cut off would keep them for seconds.
    func followStanding() {
        guard information.failover.dismisses(flow.channel?.remoteAddress) else {
            if admission.readmit(now: loopTime), parser.bufferedBytes == 0 { flow.proceed(after: flow.finish) }
            return
        }
        guard flow.takesAnswers, !admission.isDismissed else { return }
        admission.dismiss(now: loopTime, isInPipeline: mayBeInPipeline)
        guard answers.inFlight > 0 else { return }
        let why = "this node can't serve; ask another one"
        let error: RequestError = phase == .reading ? .unavailable(why) : .unknown(why)
        for tag in answers.oldest..<answers.next where answers.isOpen(tag) { _ = accept(.failed(error), to: tag) }
        admission.noteGivenUp()
        flow.proceed()
    }

    /// Answers a command that may not reach the store.
    func refuse() -> Bool {
        reply(admission.refuse(now: loopTime))
        return true
    }
}
