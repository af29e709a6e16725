#pragma once

/// The commit that was built, as SKEIN_COMMIT told the build: "unknown" without it, and with "-dirty" at
/// its end when the sources differed from the commit.
const char *skein_commit(void);
