#include "CBuildInfo.h"

// Package.swift defines it.
const char *strata_build_commit(void) { return STRATA_COMMIT; }

// Raised with each release.
const char *strata_version(void) { return "0.20.0"; }
