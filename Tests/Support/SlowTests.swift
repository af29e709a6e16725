import Glibc

/// False in CI. A test that takes long and rarely breaks has the trait `.enabled(if: runsSlowTests, "slow")`.
public let runsSlowTests = getenv("SKEIN_SHORT").map { String(cString: $0) } != "1"
