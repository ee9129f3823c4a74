#include "CEmbeddedFiles.h"

// #embed is part of C23, and Clang has it in earlier versions of C too.
#pragma clang diagnostic ignored "-Wc23-extensions"

const char *const embeddedConsoleHTML = (const char *)(const unsigned char[]){
#embed "../../Server/Console/Page/console.html" suffix(, 0)
};

const char *const embeddedConsoleCSS = (const char *)(const unsigned char[]){
#embed "../../Server/Console/Page/console.css" suffix(, 0)
};

const char *const embeddedConsoleScript = (const char *)(const unsigned char[]){
#embed "../../Server/Console/Page/console.js" suffix(, 0)
};

const char *const embeddedClockShift = (const char *)(const unsigned char[]){
#embed "../../LoadGen/Cluster/Faults/ClockShift/clock-shift.c" suffix(, 0)
};

static const unsigned char descriptors[] = {
#embed "../../Protocols/GRPC/Generated/descriptors.binpb"
};
const unsigned char *const embeddedDescriptors = descriptors;
const ptrdiff_t embeddedDescriptorsCount = sizeof descriptors;
