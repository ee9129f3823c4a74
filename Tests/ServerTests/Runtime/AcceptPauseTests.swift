// A listener that runs out of descriptors pauses, reports that once, and resumes by itself.
import Cluster
import Glibc
import NIOCore
import NIOPosix
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import RESPFrontEnd

@Suite(.exclusive) struct AcceptPauseTests {
    private final class Reports: Sendable {
        let sentences = Mutex<[String]>([])
    }

    private func listener(_ reports: Reports) async throws -> any Channel {
        let diagnostics = Diagnostics { _, message in reports.sentences.withLock { $0.append(message()) } }
        return try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelInitializer { AcceptPause.install(on: $0, listener: "test", diagnostics: diagnostics) }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(LastWords("hello"))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
    }

    /// Injects an accept error. Returns whether the listener keeps accepting.
    private func fail(_ channel: any Channel, _ code: CInt) async throws -> Bool {
        try await channel.eventLoop.submit {
            channel.pipeline.syncOperations.fireErrorCaught(IOError(errnoCode: code, reason: "accept"))
            return try channel.syncOptions?.getOption(.autoRead) ?? false
        }.get()
    }

    @Test(arguments: [EMFILE, ENFILE, ENOBUFS, ENOMEM])
    func restsAndSaysSoOnce(code: CInt) async throws {
        let reports = Reports()
        let channel = try await listener(reports)
        #expect(try await fail(channel, code) == false)
        #expect(try await fail(channel, code) == false)
        let port = try #require(channel.localAddress?.port)
        // The connection waits in the kernel's queue until the pause ends.
        #expect(try await LoopbackClient(port: port).receiveAll() == "hello")
        let sentences = reports.sentences.withLock { $0 }
        #expect(sentences.count == 1 && sentences[0].hasPrefix("the test listener can't accept connections: "))
        // A failure after a successful accept is reported again.
        #expect(try await fail(channel, code) == false)
        #expect(reports.sentences.withLock { $0.count } == 2)
        try await channel.close()
    }

    @Test func aShortageThatOutlastsTenPausesIsReportedOnce() async throws {
        let reports = Reports()
        let channel = try await listener(reports)
        for _ in 0..<10 {
            #expect(try await fail(channel, EMFILE) == false)
            try #require(try await until { try await channel.getOption(.autoRead).get() })
        }
        #expect(reports.sentences.withLock { $0.count } == 1)
        try await channel.close()
    }

    @Test func otherErrorsPassOn() async throws {
        let reports = Reports()
        let channel = try await listener(reports)
        #expect(try await fail(channel, ECONNABORTED))
        #expect(reports.sentences.withLock { $0.isEmpty })
        try await channel.close()
    }
}
