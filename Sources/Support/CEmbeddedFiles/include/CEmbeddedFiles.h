// The C compiler embeds files at no cost. As array literals in Swift they take many seconds to compile.
#pragma once
#include <stddef.h>

/// The parts of the console's page, and the source of the library that shifts a process's clock. Each ends with a zero.
extern const char *_Nonnull const embeddedConsoleHTML;
extern const char *_Nonnull const embeddedConsoleCSS;
extern const char *_Nonnull const embeddedConsoleScript;
extern const char *_Nonnull const embeddedClockShift;

/// The compiled .proto files.
extern const unsigned char *_Nonnull const embeddedDescriptors;
extern const ptrdiff_t embeddedDescriptorsCount;
