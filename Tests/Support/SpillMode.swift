import Glibc

/// Whether SKEIN_SPILL=1 asks the tests of commands and scripts to move every value to a store after each command.
public let spillsEverything = getenv("SKEIN_SPILL").map { String(cString: $0) } == "1"
