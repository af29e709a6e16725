"""Builds sanitized.c with the Lua glue under AddressSanitizer, and runs it on corpus.txt."""

import glob
import os
import shutil
import subprocess

from .. import ROOT, execute, package

PROGRAM = ".build/hostile-sanitized"


def main():
    os.chdir(ROOT)
    os.makedirs(".build", exist_ok=True)
    here, targets = os.path.relpath(os.path.dirname(__file__)), package.targets()
    glue, shims = targets["CScripting"].folder, targets["CSkein"].folder
    # The clang of the Swift toolchain, which has the sanitizer's runtime.
    clang = os.path.join(os.path.dirname(os.path.realpath(shutil.which("swift"))), "clang")
    subprocess.run(
        [clang, "-O1", "-g", "-fsanitize=address,undefined", "-fno-sanitize-recover=all", "-Wno-nullability-completeness",
         "-I%s/include" % glue, "-I%s/include" % shims, here + "/sanitized.c",
         *sorted(glob.glob(glue + "/*.c")), *sorted(glob.glob(glue + "/Libraries/*.c")), shims + "/sha1.c",
         "-fuse-ld=lld", "-Wl,--wrap=realloc,--wrap=luaS_newlstr", "-l:liblua5.1.a", "-lcrypto", "-lm", "-o", PROGRAM], check=True)
    execute(PROGRAM, here + "/corpus.txt")
