// The one place where an event loop sleeps: epoll, with a *bell* (an eventfd) for other threads and an *alarm* (a
// timerfd) for timers.
import CLinux
import Glibc
import NIOCore

/// The events that a socket is ready for, or that a channel waits for.
struct SocketEvents: OptionSet {
    let rawValue: UInt32

    static let readable: SocketEvents = SocketEvents(rawValue: EPOLLIN.rawValue)
    static let writable: SocketEvents = SocketEvents(rawValue: EPOLLOUT.rawValue)
    /// The other side sends no more.
    static let inputEnded: SocketEvents = SocketEvents(rawValue: EPOLLRDHUP.rawValue)
    /// Linux reports these whether or not they are asked for.
    static let broken: SocketEvents = SocketEvents(rawValue: EPOLLHUP.rawValue | EPOLLERR.rawValue)
}

/// The descriptors of one ``SocketLoop``. They stay open until the process ends.
struct SocketPoller: Sendable {
    /// The most sockets that one pass handles. Linux reports the others first in the next one.
    static let eventsMax: Int = 256

    /// A channel's token is its address, which is neither of these.
    private static let bellToken: UInt64 = 0
    private static let alarmToken: UInt64 = 1

    private let poller: CInt = strata_make_poller()
    private let bell: CInt = strata_make_bell()
    private let alarm: CInt = strata_make_alarm()

    init() {
        // These two are edge-triggered, so they need never be read.
        let changes = SocketEvents(rawValue: EPOLLIN.rawValue | EPOLLET.rawValue)
        let isMade =
            control(EPOLL_CTL_ADD, bell, changes, Self.bellToken)
            && control(EPOLL_CTL_ADD, alarm, changes, Self.alarmToken)
        precondition(isMade, "the system has no descriptors for an event loop; raise their limit (ulimit -n)")
    }

    /// Ends the present wait, or the next one. Any thread may call it.
    func ring() { eventfd_write(bell, 1) }

    /// Replaces the earlier alarm.
    func setAlarm(_ time: NIODeadline) { strata_set_alarm(alarm, time.uptimeNanoseconds) }

    /// Unsafe: the poller does not retain the channel. Keep it until the pass in which it was removed has ended.
    func add(_ channel: PolledChannel) throws(IOError) { try control(EPOLL_CTL_ADD, channel, []) }

    func watch(_ channel: PolledChannel, for events: SocketEvents) throws(IOError) {
        try control(EPOLL_CTL_MOD, channel, events)
    }

    /// Closing the descriptor is not enough if it has a duplicate.
    func remove(_ channel: PolledChannel) { _ = control(EPOLL_CTL_DEL, channel.descriptor, [], 0) }

    /// Fills `events`, and returns the part that it has filled.
    func wait(_ events: UnsafeMutablePointer<epoll_event>, maySleep: Bool) -> UnsafeBufferPointer<epoll_event> {
        // It fails only if a signal interrupts it.
        let count = epoll_wait(poller, events, CInt(Self.eventsMax), maySleep ? -1 : 0)
        return UnsafeBufferPointer(start: events, count: max(Int(count), 0))
    }

    /// Passes events on to their channels, and returns whether the alarm has gone off.
    static func deliver(_ events: UnsafeBufferPointer<epoll_event>) -> Bool {
        var isAlarmed = false
        for event in events {
            if event.data.u64 == alarmToken {
                isAlarmed = true
            } else if let address = event.data.ptr {
                // See `add(_:)`.
                Unmanaged<PolledChannel>.fromOpaque(address)._withUnsafeGuaranteedRef {
                    if $0.isOpen { $0.handle(SocketEvents(rawValue: event.events)) }
                }
            }
        }
        return isAlarmed
    }

    private func control(_ operation: CInt, _ channel: PolledChannel, _ events: SocketEvents) throws(IOError) {
        let token = UInt64(UInt(bitPattern: ObjectIdentifier(channel)))
        guard control(operation, channel.descriptor, events, token) else {
            throw IOError(errnoCode: errno, reason: "epoll_ctl")
        }
    }

    private func control(_ operation: CInt, _ descriptor: CInt, _ events: SocketEvents, _ token: UInt64) -> Bool {
        var event = epoll_event(events: events.rawValue, data: epoll_data_t(u64: token))
        return epoll_ctl(poller, operation, descriptor, &event) == 0
    }
}
