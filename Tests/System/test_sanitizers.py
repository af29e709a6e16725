"""The code that manages memory by hand, under sanitizers."""

import glob
import os
import shutil
import subprocess

import pytest

from .harness import ROOT
from .harness.swift import build_alone, run_swift_tests


@pytest.mark.parametrize("sanitizer", ["address", "thread"])
def test_libuv_wrappers(request, sanitizer):
    run_swift_tests(request, build_alone("UVTests", sanitizer, "--sanitize", sanitizer))


def test_hostile_scripts(tmp_path):
    """Runs the corpus through the Lua glue, with injected allocation failures."""
    hostile, glue, shims = (os.path.join(ROOT, path) for path in ("Tests/System/hostile", "Sources/C/CScripting", "Sources/C/CSkein"))
    # The clang of the Swift toolchain, which has the sanitizer's runtime.
    clang = os.path.join(os.path.dirname(os.path.realpath(shutil.which("swift"))), "clang")
    subprocess.run(
        [clang, "-O1", "-g", "-fsanitize=address,undefined", "-fno-sanitize-recover=all", "-Wno-nullability-completeness",
         "-I%s/include" % glue, "-I%s/include" % shims, hostile + "/sanitized.c", *sorted(glob.glob(glue + "/**/*.c", recursive=True)), shims + "/sha1.c",
         "-fuse-ld=lld", "-Wl,--wrap=realloc,--wrap=luaS_newlstr", "-l:liblua5.1.a", "-lcrypto", "-lm", "-o", tmp_path / "sanitized"], check=True)
    subprocess.run([tmp_path / "sanitized", hostile + "/corpus.txt"], check=True)
