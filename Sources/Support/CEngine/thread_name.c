// The name of a thread in the kernel, which glibc only declares to C with its own extensions.
#include "CEngine.h"
#include <pthread.h>
#include <stdio.h>

void strata_name_this_thread(const char *name) {
    char shown[16];  // as long as the kernel's, with the zero at the end
    snprintf(shown, sizeof shown, "%s", name);
    pthread_setname_np(pthread_self(), shown);
}
