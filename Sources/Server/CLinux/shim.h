// The calls of Linux that an event loop and `Server lock` need, and that Swift's Glibc module lacks.
#pragma once
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/timerfd.h>

// The C library declares it only with _GNU_SOURCE.
int strata_accept4(int, void *, void *, int) __asm__("accept4");

// Accepts a connection whose socket never blocks.
static inline int strata_accept(int listener) { return strata_accept4(listener, 0, 0, SOCK_NONBLOCK | SOCK_CLOEXEC); }

static inline int strata_make_listener(int family) {
    return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

static inline int strata_make_poller(void) { return epoll_create1(EPOLL_CLOEXEC); }

static inline int strata_make_bell(void) { return eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC); }

static inline int strata_make_alarm(void) { return timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC); }

// Lets an alarm go off once, at a time of the monotonic clock. The time 0 would turn it off.
static inline int strata_set_alarm(int alarm, uint64_t nanoseconds) {
    struct itimerspec time = {{0, 0}, {nanoseconds / 1000000000, nanoseconds ? nanoseconds % 1000000000 : 1}};
    return timerfd_settime(alarm, TFD_TIMER_ABSTIME, &time, 0);
}

// Makes this process the parent of every descendant whose own parent ends.
static inline int strata_adopt_orphans(void) { return prctl(PR_SET_CHILD_SUBREAPER, 1UL, 0UL, 0UL, 0UL); }
