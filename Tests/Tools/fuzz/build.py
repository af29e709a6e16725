"""Builds the fuzzer. Only the modules under test are compiled again; those below them come from the release build."""

import hashlib
import os
import pathlib
import shutil
import subprocess

from Tests.System.harness import ROOT, SERVER
from .. import package

FOLDER = pathlib.Path(ROOT, ".build/fuzz")
RELEASE = pathlib.Path(SERVER).resolve().parent
SANITIZED = ["-O", "-sanitize=fuzzer,address"]
# Optimizing the commands would take minutes, and they have no unsafe code for these types.
TRACED = ["-Onone", "-sanitize=fuzzer"]
# In the order of their dependencies.
COMPILED = {"RDB": TRACED, "Scripting": TRACED, "Redis": TRACED, "JSONStore": SANITIZED, "JSONFeature": TRACED, "Bloom": SANITIZED,
            "FuzzTargets": SANITIZED}
LINKED = """Access Cryptography Commands Store Tiering Slots RESP Bytes CSkein CScripting DequeModule InternalCollectionsUtilities
    ContainersPreview""".split()
SWIFT = """swiftc -c -wmo -no-emit-module-separately-wmo -parse-as-library -swift-version 6 -enable-testing -gline-tables-only
    -suppress-warnings -enable-experimental-feature Lifetimes -enable-upcoming-feature InternalImportsByDefault""".split()


def make(name, command, inputs, dependencies=()):
    """Runs a compiler, unless its command and files are the same as last time. Returns the output's path."""
    output, stamp = FOLDER / name, FOLDER / (name + ".digest")
    digest = hashlib.sha256(repr(command).encode() + b"".join(each.read_bytes() for each in [*inputs, *dependencies])).hexdigest()
    if not (output.exists() and stamp.exists() and stamp.read_text() == digest):
        print("building", name, flush=True)
        stamp.unlink(missing_ok=True)
        if subprocess.run([*command, *inputs, "-o", output]).returncode:
            raise SystemExit("could not build " + name)
        stamp.write_text(digest)
    return output


def build():
    """Returns the program's path."""
    if not (RELEASE / "Modules").is_dir():
        raise SystemExit("%s is not a build directory: unset SKEIN_SERVER" % RELEASE)
    FOLDER.mkdir(parents=True, exist_ok=True)
    folders = {name: pathlib.Path(ROOT, target.folder) for name, target in package.targets().items()}
    folders["FuzzTargets"] = pathlib.Path(__file__).parent
    (FOLDER / "module.modulemap").write_text("".join(
        'module %s { umbrella "%s" export * }\n' % (name, folders[name] / "include") for name in ("CSkein", "CDocuments", "CScripting")))
    headers = sorted(folders["CDocuments"].rglob("*.h"))
    objects = [each for name in LINKED for each in sorted((RELEASE / (name + ".build")).rglob("*.o"))]
    for name, options in COMPILED.items():
        command = [*SWIFT, *options, "-module-name", name, "-emit-module-path", FOLDER / (name + ".swiftmodule"),
                   "-I", FOLDER, "-I", folders["COpenSSL"], "-I", RELEASE / "Modules"]
        objects.append(make(name + ".o", command, sorted(folders[name].rglob("*.swift")), headers + objects))
    # The clang of the Swift toolchain, so that both use one sanitizer runtime.
    clang = os.path.join(os.path.dirname(os.path.realpath(shutil.which("swift"))), "clang")
    command = [clang, "-c", "-O1", "-g1", "-fPIC", "-fsanitize=fuzzer-no-link,address", "-I", folders["CDocuments"] / "include"]
    objects += [make(each.name + ".o", command, [each], headers) for each in sorted(folders["CDocuments"].glob("*.cpp"))]
    return make("fuzzer", "swiftc -sanitize=fuzzer,address -use-ld=lld -lre2 -lcbor -l:liblua5.1.a -Xlinker --wrap=luaS_newlstr -lcrypto -lstdc++ -lm".split(), objects)
