// A RESP connection counts its own bytes, without the meter in its pipeline.
import NIOCore
import NIOEmbedded
import SuiteTraits
import Telemetry
import Testing

@testable import FrontEndKit
@testable import RESPFrontEnd

@Suite(.shared) struct RESPMeterTests {
    @Test func aConnectionAndItsBytesAreCountedOnce() throws {
        let (channel, metrics) = (EmbeddedChannel(), ConnectionMetrics())
        try ConnectionMeter.install(on: channel, metrics)
        try channel.pipeline.syncOperations.addHandler(RESPConnection(FakeStore().layer, on: channel.eventLoop))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try channel.writeInbound(ByteBuffer(string: "PING\r\n"))
        #expect(metrics.receivedBytes.value == 6 && metrics.sentBytes.value == 7)
        #expect(metrics.opened.value == 1 && metrics.closed.value == 0)
        _ = try channel.finish()
        #expect(metrics.opened.value == 1 && metrics.closed.value == 1)
    }
}
