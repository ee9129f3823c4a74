// While a worker applies entries, the host keeps running, log order is kept, and no reader sees a half-applied state.
import Base
import Raft
import SegmentedLog
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) struct ApplyTests {
    private static let group = GroupID(rawValue: 16)
    private static let other = GroupID(rawValue: 17)

    private func leader(_ machine: ScriptedMachine) throws -> LoneHost {
        let node = try LoneHost()
        try node.add(Self.group, machine)
        try node.add(Self.other, ScriptedMachine())
        node.run(turns: 100)
        node.holdsApply = true
        return node
    }

    private func isDone(_ answer: Answer<UInt64>) -> Bool {
        if case .success? = answer.result { return true }
        return false
    }

    @Test(arguments: [false, true]) func aThrottleEndsOnceTheStoreHasCaughtUp(catchesUp: Bool) throws {
        let machine = ScriptedMachine()
        let node = try leader(machine)
        machine.writeDelay = 500_000_000
        let first = node.propose([1], to: Self.group)
        node.run(turns: 5)
        let second = node.propose([2], to: Self.group)
        node.run(turns: 10)
        #expect(isDone(first) && second.result == nil)
        if catchesUp { machine.writeDelay = 0 }
        node.run(turns: 5)
        #expect(isDone(second) == catchesUp)
        node.run(turns: 40)
        #expect(isDone(second))
    }

    @Test func aFollowerWithASlowStoreKeepsItsBacklogOnDisk() throws {
        let (memory, machine) = (MemoryBudget(totalBytes: 1 << 20), ScriptedMachine())
        let node = try LoneHost(size: 3, memory: memory)
        try node.add(.keyValue, machine)
        (machine.slow, node.holdsApply) = ([1], true)
        let payloads = (1...100).map { [UInt8](repeating: UInt8($0), count: 10_000) }
        for (index, payload) in zip(LogIndex(1)..., payloads) {
            var (frames, writer) = (FrameBatch(), ByteWriter())
            frames.append(kind: .command, index: index, term: 1, baseOffset: 0, recordCount: 0, payload: payload)
            var message = Message(.append, from: node.members[1].id, to: node.members[0].id, term: 1)
            (message.index, message.logTerm, message.commit) = (index - 1, min(index - 1, 1), index)
            PeerCodec.encode(message, group: .keyValue, frames: frames, into: &writer)
            node.inbox.post(.received(from: message.from, messages: writer.bytes))
            node.run(turns: 2)
        }
        #expect(
            node.host.groups[.keyValue]?.log.memoryBytes ?? .max <= memory.shareBytes(of: .log)
                && machine.applied.isEmpty)
        node.releaseApply()
        // So little memory allows one entry in each read.
        node.run(turns: payloads.count + 10)
        #expect(machine.applied == payloads)
    }

    @Test(arguments: [false, true])
    func aFollowerWaitsForItsStoreUnlessItsDiskIsLow(isDiskLow: Bool) throws {
        let (node, machine) = (try LoneHost(size: 3), ScriptedMachine())
        try node.add(.keyValue, machine)
        machine.needsBackpressure = true
        node.inbox.isDiskLow.store(isDiskLow, ordering: .relaxed)
        var (frames, writer) = (FrameBatch(), ByteWriter())
        frames.append(kind: .command, index: 1, term: 1, baseOffset: 0, recordCount: 0, payload: [7])
        var append = Message(.append, from: node.members[1].id, to: node.members[0].id, term: 1)
        var sleep = Message(.heartbeat, from: append.from, to: append.to, term: 1)
        (append.commit, sleep.commit, sleep.index, sleep.force) = (1, 1, 1, true)
        PeerCodec.encode(append, group: .keyValue, frames: frames, into: &writer)
        PeerCodec.encode(sleep, group: .keyValue, frames: FrameBatch(), into: &writer)
        node.inbox.post(.received(from: append.from, messages: writer.bytes))
        node.run(turns: 5)
        #expect(machine.applied.isEmpty != isDiskLow)
        #expect(node.poll() > node.now, "the host does not spin")
        machine.needsBackpressure = false
        node.run(turns: 2)
        #expect(machine.applied == [[7]])
    }

    @Test func aWorkerLeavesTheRestOfItsTaskWhenTheStoreFallsBehind() throws {
        let (node, machine) = (try LoneHost(size: 3), ScriptedMachine())
        try node.add(.keyValue, machine)
        (machine.slow, machine.fillsStore) = ([1, 2, 3], 2)
        var (frames, writer) = (FrameBatch(), ByteWriter())
        for index in LogIndex(1)...3 {
            frames.append(kind: .command, index: index, term: 1, baseOffset: 0, recordCount: 0, payload: [UInt8(index)])
        }
        var append = Message(.append, from: node.members[1].id, to: node.members[0].id, term: 1)
        append.commit = 3
        PeerCodec.encode(append, group: .keyValue, frames: frames, into: &writer)
        node.inbox.post(.received(from: append.from, messages: writer.bytes))
        node.run(turns: 5)
        #expect(machine.applied == [[1], [2]])
        machine.needsBackpressure = false
        node.run(turns: 5)
        #expect(machine.applied == [[1], [2], [3]])
    }

    @Test func aSmallNodeTakesOneLargeProposalAtATime() throws {
        let node = try LoneHost(memory: MemoryBudget(totalBytes: 80_000))
        try node.add(Self.group, ScriptedMachine())
        node.run(turns: 100)
        let answers = (0..<2).map { _ in node.propose([UInt8](repeating: 1, count: 20_000), to: Self.group) }
        node.run()
        #expect(isDone(answers[0]) && answers[1].error != nil)
    }

    @Test func aWorkerKeepsTheOrderAndDelaysNobodyElse() throws {
        let machine = ScriptedMachine()
        machine.slow = [7]
        let node = try leader(machine)
        let quick = node.propose([1], to: Self.group)
        node.run()
        let slow = node.propose([7], to: Self.group)
        let behind = node.propose([2], to: Self.group)
        let elsewhere = node.propose([3], to: Self.other)
        node.run()
        #expect(isDone(quick) && isDone(elsewhere))
        #expect(slow.result == nil && behind.result == nil && machine.applied == [[1]])
        node.releaseApply()
        node.run()
        #expect(isDone(slow) && isDone(behind))
        #expect(machine.applied == [[1], [7], [2]])
    }

    @Test func aReadWaitsForWhatAWorkerHas() throws {
        let machine = ScriptedMachine()
        machine.slow = [7]
        let node = try leader(machine)
        _ = node.propose([7], to: Self.group)
        node.run()
        let read = Answer<Void>()
        node.inbox.post(.read(Self.group, ReadRequest(completion: read.completion)))
        node.run()
        #expect(read.result == nil)
        node.releaseApply()
        node.run()
        guard case .success? = read.result else {
            Issue.record("\(String(describing: read.result))")
            return
        }
    }

    /// An apply waiter, such as the state hash, must see the state at exactly the index that it is given.
    @Test func aMomentNeverFallsIntoAWorkersTask() throws {
        let machine = ScriptedMachine()
        machine.slow = [7]
        let node = try leader(machine)
        _ = node.propose([7], to: Self.group)
        node.run()
        let now = Answer<LogIndex>()
        node.inbox.post(.run { $0.atApplied(nil, of: Self.group, now.completion) }, lane: .control)
        node.run()
        #expect(now.result == nil, "a worker has the state")
        let before = try #require(node.host.groups[Self.group]).applier.applied
        node.releaseApply()
        node.run()
        #expect(now.result == .success(before + 1))
    }

    @Test func aFailureBesideTheHostIsTheGroupsOwn() throws {
        let machine = ScriptedMachine()
        machine.slow = [7]
        machine.failures[7] = StateMachineFailure("its file is damaged", scope: .group(passes: false))
        let node = try leader(machine)
        let answer = node.propose([7], to: Self.group)
        node.run()
        node.releaseApply()
        node.run()
        guard case .unknown(let why)? = answer.error, why.contains("damaged") else {
            Issue.record("\(String(describing: answer.result))")
            return
        }
        #expect(node.host.failure == nil && node.host.allOutages.map(\.group) == [Self.group])
        let elsewhere = node.propose([3], to: Self.other)
        node.run()
        #expect(isDone(elsewhere))
    }
}
