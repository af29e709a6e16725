// The files of the console, which are in `web`, as bytes in the program.
#pragma once

typedef struct {
    const char *name;
    const unsigned char *bytes;
    long count;
} ConsoleFile;

int skein_console_file_count(void);

/// `number` is below `skein_console_file_count`.
ConsoleFile skein_console_file(int number);

/// conf/skein.conf, which describes the directives. It is not among the files that are served.
ConsoleFile skein_console_manual(void);
