// A switch of Swift's runtime that Swift itself can't name.
#pragma once

/// Ends the checks of exclusive access, if the runtime has that switch. An access that has begun ends as usual.
void strata_end_exclusivity_checks(void);
