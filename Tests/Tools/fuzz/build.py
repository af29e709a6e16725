"""Builds the fuzzer. Only the modules under test are compiled again; those below them come from the release build."""

import hashlib
import os
import pathlib
import shutil
import subprocess

from .. import ROOT, SERVER

FOLDER = pathlib.Path(ROOT, ".build/fuzz")
RELEASE = pathlib.Path(SERVER).resolve().parent
SHIMS = pathlib.Path(ROOT, "Sources/C")
SANITIZED = ["-O", "-sanitize=fuzzer,address"]
# In the order of their dependencies. Optimizing Commands would take minutes, and it has no unsafe code for these types.
COMPILED = {
    "Documents": ("Sources/Data/Documents", SANITIZED),
    "Bloom": ("Sources/Data/Bloom", SANITIZED),
    "Search": ("Sources/Data/Search", ["-Onone", "-sanitize=fuzzer"]),
    "Commands": ("Sources/Data/Commands", ["-Onone", "-sanitize=fuzzer"]),
    "FuzzTargets": ("Tests/Tools/fuzz", SANITIZED),
}
LINKED = "Tenants Store Tiering Cluster RESP Bytes CSkein CSearch DequeModule HeapModule InternalCollectionsUtilities ContainersPreview".split()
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
    (FOLDER / "module.modulemap").write_text("".join(
        'module %s { umbrella "%s" export * }\n' % (name, SHIMS / name / "include") for name in ("CSkein", "CDocuments", "CSearch")))
    headers = sorted((SHIMS / "CDocuments").rglob("*.h"))
    objects = [each for name in LINKED for each in sorted((RELEASE / (name + ".build")).rglob("*.o"))]
    for name, (folder, options) in COMPILED.items():
        command = [*SWIFT, *options, "-module-name", name, "-emit-module-path", FOLDER / (name + ".swiftmodule"),
                   "-I", FOLDER, "-I", RELEASE / "Modules"]
        objects.append(make(name + ".o", command, sorted(pathlib.Path(ROOT, folder).rglob("*.swift")), headers + objects))
    # The clang of the Swift toolchain, so that both use one sanitizer runtime.
    clang = os.path.join(os.path.dirname(os.path.realpath(shutil.which("swift"))), "clang")
    command = [clang, "-c", "-O1", "-g1", "-fPIC", "-fsanitize=fuzzer-no-link,address", "-I", SHIMS / "CDocuments/include"]
    objects += [make(each.name + ".o", command, [each], headers) for each in sorted((SHIMS / "CDocuments").glob("*.cpp"))]
    return make("fuzzer", "swiftc -sanitize=fuzzer,address -use-ld=lld -lre2 -lcbor -lstemmer -lutf8proc -lcrypto -lstdc++ -lm".split(), objects)
