// A static runtime hides its symbols from dlsym, but not from the linker.
#include "CSwiftRuntime.h"
#include <stdbool.h>

// Weak, so that the server also links with a runtime that lacks it.
extern bool _swift_disableExclusivityChecking __attribute__((weak));

void strata_end_exclusivity_checks(void) {
    if (&_swift_disableExclusivityChecking) _swift_disableExclusivityChecking = true;
}
