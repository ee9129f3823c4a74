// Takes the bytes of a call's request to whoever serves the call.
import GRPCCore

extension GRPCConnection {
    func streamReceived(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream) {
        stream.call.input.noteReceived(bytes.count)
        guard stream.call.stage != .ended else { return }
        do throws(RPCError) {
            switch stream.call.route {
            case .key, .produce: try stream.call.receive(bytes)
            case .etcd(let method): try etcd?.receive(bytes, of: method, on: stream)
            case .service, .peer: try stream.call.service?.receive(bytes)
            }
        } catch {
            fail(stream, error)
        }
    }

    func frameEnded(on stream: HTTP2Stream) { advance(stream) }

    /// Lets a call take the messages that have arrived, and then the end of its request.
    func advance(_ stream: HTTP2Stream) {
        defer { if !stream.isSettled { intake.settle(stream) } }
        guard stream.call.stage != .ended else { return }
        do throws(RPCError) {
            switch stream.call.route {
            case .key: try keys?.advance(stream)
            case .etcd: try etcd?.advance(stream)
            case .produce: stream.call.produce?.advance()
            case .service, .peer:
                guard !stream.isInputOpen else { return }
                try stream.call.service?.endInput()
                stream.call.stopReading()
            }
        } catch {
            fail(stream, error)
        }
    }
}
