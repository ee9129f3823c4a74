// The version and the commit of the sources, as the package manager found them at build time.
#pragma once

/// The commit as 12 digits; with '+' behind it when the build may have later changes as well; empty when unknown.
const char *strata_build_commit(void);

/// The version of the features and formats, such as 0.15.0.
const char *strata_version(void);
