// Preloaded into a node. Syncs take 2.5 s while the file's directory has a sibling DIRECTORY.slow, and 0.7 s with DIRECTORY.busy.
// Those of snapshots hang while it has DIRECTORY.hung.
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
static int faulty(long call, int descriptor) {
    char link[64], path[4200] = "";
    sprintf(link, "/proc/self/fd/%d", descriptor);
    char *name = readlink(link, path, 4096) > 0 ? strrchr(path, '/') : 0;
    if (name) {
        int is_snapshot = strstr(name, ".part") != 0;
        strcpy(name, ".slow");
        if (!access(path, F_OK)) usleep(2500000);
        strcpy(name, ".busy");
        if (!access(path, F_OK)) usleep(700000);
        strcpy(name, ".hung");
        while (is_snapshot && !access(path, F_OK)) usleep(10000);
    }
    return syscall(call, descriptor);
}
int fsync(int descriptor) { return faulty(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return faulty(SYS_fdatasync, descriptor); }
