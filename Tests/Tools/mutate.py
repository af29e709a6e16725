"""Puts deliberate bugs into a copy of the tree, and demands that the simulator finds each.

A mutation is a patch in Tests/Simulation/Mutations. The lines above its first `---` say what it is:

    What: one sentence, in words of the rule that it breaks
    Covers: S4c S9 effect:io ...   (optional: known Raft bugs of Tests/Simulation/README.md, fields of RaftEffects)
    Try: 1 --scenario NAME ...     (optional: arguments of the simulator that are played before all else)
    Test: PATTERN                  (for what the simulator does not run: the ArchiveTests or EngineTests that must fail)

The copy lies in .build/mutations. All mutations that change only function bodies share one build, in which an
environment variable switches on one of them (`schemata.py`). Each of the others needs a build of its own.
"""

import argparse
import concurrent.futures
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile

from Tests.System.harness import ROOT
from . import package, schemata

PATCHES = os.path.join(ROOT, "Tests", "Simulation", "Mutations")
COPY = os.path.join(ROOT, ".build", "mutations")
SIMULATOR = os.path.join(COPY, ".build", "release", "skein-sim")
CONTROL = "none"

# Without optimisation across modules a module's interface says nothing about its bodies: what imports a
# mutated module need not be built again.
# Mutated code may cause warnings, which SKEIN_CI=1 would turn into errors.
BUILD = ["env", "SKEIN_CI=0", "LD_PRELOAD=libmimalloc.so", "SKEIN_ONLY=Store", "swift", "build", "-c", "release", "--product", "skein-sim",
         "-debug-info-format", "none", "-Xswiftc", "-disable-cmo"]
UNIT_TESTS = os.path.join(COPY, ".build", "debug", "skeinPackageTests.xctest")
UNIT_BUILD = ["env", "SKEIN_CI=0", "LD_PRELOAD=libmimalloc.so", "SKEIN_ONLY=ArchiveTests,EngineTests", "SKEIN_DEBUG=1", "swift", "build",
              "--product", "skeinPackageTests", "-debug-info-format", "none"]

# What is played, in turn, with the share of the time that it may take at most. Cheap ones first: a short
# exploration and all scenarios take less than two minutes.
STEPS = [
    ("exploration", ["--explore", "all", "--states", "3000"], 0.2),
    ("scenarios", ["1", "--scenario", "all", "--once"], 0.6),
    ("seeds", ["1", "--seeds", "1000000", "--once"], 0.05),
    ("damage", ["1", "--damage", "all", "--seeds", "2"], 0.1),
    ("crashes", ["1", "--crashes", "40"], 0.1),
    ("exploration", ["--explore", "all", "--states", "20000"], 0.4),
    ("seeds", ["1001", "--seeds", "1000000", "--once"], 1.0),
]
# The share of each `Try` line.
AIMED_SHARE = 0.3


class Mutation:
    def __init__(self, path):
        self.path = path
        self.name = os.path.splitext(os.path.basename(path))[0]
        with open(path, encoding="utf-8") as file:
            text = file.read()
        head = text.split("\n--- ", 1)[0]
        self.what = self.field(head, "What")
        self.covers = " ".join(re.findall(r"^Covers: (.+)$", head, re.M)).split()
        self.first = re.findall(r"^Try: (.+)$", head, re.M)
        self.test = "|".join(re.findall(r"^Test: (.+)$", head, re.M))
        self.files = re.findall(r"^\+\+\+ b/(\S+)", text, re.M)

    def field(self, head, name):
        found = re.search(r"^%s: (.+)$" % name, head, re.M)
        if not found:
            sys.exit("mutate: %s has no line '%s: ...'" % (self.path, name))
        return found.group(1).strip()

    def sources(self):
        """Returns the text of each file that the patch changes, with the patch applied."""
        with tempfile.TemporaryDirectory() as folder:
            for path in self.files:
                write_if_changed(os.path.join(folder, path), read(os.path.join(ROOT, path)))
            subprocess.run(["git", "apply", "--whitespace=nowarn", self.path], cwd=folder, check=True)
            return {path: read(os.path.join(folder, path)).decode() for path in self.files}


def mutations():
    names = sorted(each for each in os.listdir(PATCHES) if each.endswith(".patch"))
    found = [Mutation(os.path.join(PATCHES, each)) for each in names]
    # Neighbours share a module, which is then built twice at most.
    return sorted(found, key=lambda each: (each.files[0], each.name))


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write_if_changed(path, content):
    """Files that are the same keep their times, or everything would be built anew."""
    if os.path.exists(path) and read(path) == content:
        return
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content)


def tree():
    """Returns the content of each file that the build needs."""
    listing = subprocess.run(["git", "-C", ROOT, "ls-files", "-co", "--exclude-standard", "Package.swift", "Sources", "Tests", "conf"],
                             capture_output=True, text=True, check=True).stdout.splitlines()
    return {path: read(os.path.join(ROOT, path)) for path in listing + ["Package.resolved"] if os.path.exists(os.path.join(ROOT, path))}


def synchronise(contents):
    """Makes the copy consist of these files."""
    wanted = {os.path.join(COPY, path) for path in contents}
    for path, content in contents.items():
        write_if_changed(os.path.join(COPY, path), content)
    for folder, _, files in [*os.walk(os.path.join(COPY, "Sources")), *os.walk(os.path.join(COPY, "Tests"))]:
        for file in files:
            if os.path.join(folder, file) not in wanted:
                os.remove(os.path.join(folder, file))
    # What the dependencies are is known already; nothing is fetched.
    for name in ("checkouts", "repositories", "artifacts", "workspace-state.json"):
        source, target = os.path.join(ROOT, ".build", name), os.path.join(COPY, ".build", name)
        if os.path.exists(source) and not os.path.exists(target):
            os.makedirs(os.path.dirname(target), exist_ok=True)
            if os.path.isdir(source):
                shutil.copytree(source, target, symlinks=True)
            else:
                shutil.copy2(source, target)


def build(contents, chosen):
    """Builds from these files the programs that judge the chosen mutations, and returns the lines that report errors."""
    synchronise(contents)
    for is_unit in sorted({bool(each.test) for each in chosen}) or [False]:
        done = subprocess.run(UNIT_BUILD if is_unit else BUILD, cwd=COPY, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode:
            return sorted(set(re.findall(r"^(?:/\S+ )?error: .*", done.stdout, re.M))) or [done.stdout[-2000:]]
    return []


def build_together(originals, mutants, chosen):
    """Builds the programs with as many of the mutants as can share a build, and returns their numbers.

    `mutants` maps each number to the changed files' text.
    """
    shared = {number for number, sources in mutants.items()
              if all(path.endswith(".swift") and schemata.is_switchable(originals[path].decode(), text) for path, text in sources.items())}
    folders = [target.folder for target in package.targets().values()]
    while True:
        contents, owners = {**originals, "Sources/C/CSkein/mutation.c": schemata.DEFINITION.encode()}, {}
        for path in {path for number in shared for path in mutants[number]}:
            variants = {number: mutants[number][path] for number in sorted(shared) if path in mutants[number]}
            text, owners[path] = schemata.combine(originals[path].decode(), variants)
            contents[path] = text.encode()
            folder = next(each for each in folders if path.startswith(each + "/"))
            contents[os.path.join(folder, "ActiveMutation.swift")] = schemata.DECLARATION.encode()
        errors = build(contents, chosen)
        if not errors:
            return shared
        print("\n".join(errors[:10]), file=sys.stderr, flush=True)
        places = re.findall(r"^%s/(\S+):(\d+):\d+: error" % re.escape(COPY), "\n".join(errors), re.M)
        culprits = {number for path, line in places for number in owners.get(path, {}).get(int(line), ())}
        if not culprits:
            sys.exit("mutate: the tree does not build")
        shared -= culprits


class Run:
    """One call of the simulator: whether it found something, how, and what it cost."""

    def __init__(self, number, arguments, seconds):
        self.seeds = 0
        self.found = None
        self.onlyMissing = False
        environment = dict(os.environ, SWIFT_BACKTRACE="enable=no", SKEIN_COMMIT="mutated", SKEIN_MUTATION=str(number))
        process = subprocess.Popen([SIMULATOR] + arguments + ["--until-failure"],
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                                   env=environment, cwd=COPY)
        limit = max(1, int(seconds))
        resource.prlimit(process.pid, resource.RLIMIT_CPU, (limit, limit + 5))
        tail = []
        for line in process.stdout:
            if line.startswith("seed="):
                self.seeds += 1
            tail.append(line.rstrip("\n"))
            if len(tail) > 200:
                del tail[:100]
        _, status, usage = os.wait4(process.pid, 0)
        self.seconds = usage.ru_utime + usage.ru_stime
        code = os.waitstatus_to_exitcode(status)
        self.isOver = code == -signal.SIGXCPU or code == -signal.SIGKILL
        if code != 0 and not self.isOver:
            self.found = self.describe(tail, code)

    def describe(self, tail, code):
        """How to play it again, and what was wrong: of the last run that failed, with all before it left out."""
        text = "\n".join(tail)
        replay = re.search(r"replay with: (?:skein-sim )?(.*?)(?:\s+\(every|$)", text, re.M)
        broken = re.search(r"(?:invariant broken|Fatal error): (.*)", text)
        missing = re.search(r"^FAILED: (.*)", text, re.M)
        failed = text[max(text.rfind(" FAILED "), 0):]
        told = [each for each in re.findall(r"^  ([a-z][a-z ]*): (.*)", failed, re.M)
                if each[0] not in ("options", "took place", "replay with")]
        why = "exit %d" % code
        if broken:
            why = "invariant: " + broken.group(1)
        elif told:
            why = "%s: %s" % told[0]
        elif missing:
            why = missing.group(1)
            self.onlyMissing = True
        return (replay.group(1) if replay else "", why[:90])


def play(number, seconds, first=()):
    """Plays the steps, `first` before all others, until one finds something: (step, replay, why, seeds, seconds)."""
    spent, seeds = 0.0, 0
    aimed = [(each, each.split(), AIMED_SHARE) for each in first]
    for name, arguments, share in aimed + STEPS:
        left = seconds - spent
        if left < 1:
            break
        run = Run(number, arguments, min(left, share * seconds))
        spent += run.seconds
        if name == "seeds":
            seeds += run.seeds
        # A bounded exploration does not come by everything.
        if run.onlyMissing and "--explore" in arguments:
            continue
        if run.found:
            aim = re.search(r"--(scenario|explore|damage) (\S+)", run.found[0])
            step = "%s %s" % aim.groups() if aim else name
            return step, run.found[0], run.found[1], seeds, spent
    return None, "", "", seeds, spent


def unit_test_failure(number, pattern):
    """Runs the unit tests that match, and returns their first failure, or None."""
    environment = dict(os.environ, SWIFT_BACKTRACE="enable=no", SKEIN_MUTATION=str(number), SKEIN_ARCHIVE_SEEDS="1-10")
    with subprocess.Popen([UNIT_TESTS, "--testing-library", "swift-testing", "--filter", pattern], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace", env=environment, cwd=COPY) as process:
        for line in process.stdout:
            if found := re.search(r"(?:recorded an issue .*?at|invariant broken:|Fatal error:) (.{,90})", line):
                process.kill()
                return found.group(1)


def tell(line, into):
    """Prints a line of the table, and keeps it at once."""
    print(line, flush=True)
    if into:
        with open(into, "a", encoding="utf-8") as file:
            file.write(line + "\n")


def judged(into):
    """What the table of an earlier run says of mutations that were caught."""
    if not into or not os.path.exists(into):
        return []
    with open(into, encoding="utf-8") as file:
        lines = [line.split(" | ") for line in file if line.startswith("| ")]
    return [cells[0][2:] for cells in lines if len(cells) > 3 and not cells[2].isupper()]


def judge(mutation, number, seconds, into):
    """Looks for one bug in the programs as they are built, and returns whether it was caught."""
    if mutation.test:
        why = unit_test_failure(number, mutation.test)
        tell("| %s | | %s | | | %s |" % (mutation.name, "unit tests" if why else "NOT CAUGHT", (why or "").replace("|", "/")), into)
        return why is not None
    step, replay, why, seeds, spent = play(number, seconds, mutation.first)
    if replay and replay not in mutation.first:
        print("mutate: %s: replay: %s" % (mutation.name, replay), file=sys.stderr, flush=True)
    tell("| %s | %s | %s | %d | %.0f | %s |" % (mutation.name, " ".join(mutation.covers), step or "NOT CAUGHT", seeds, spent,
                                           why.replace("|", "/")), into)
    return step is not None


def control(chosen, seconds, into):
    """Returns whether the tree passes, with no mutation switched on, what the mutations must fail."""
    if patterns := [each.test for each in chosen if each.test]:
        why = unit_test_failure(0, "|".join(patterns))
        tell("| %s | | %s | | | %s |" % (CONTROL, "unit tests" if why else "nothing, as it should be", why or ""), into)
        if why or len(patterns) == len(chosen):
            return not why
    # A `Try` line that fails by itself, for example with an unknown scenario, would pass for a catch.
    for line in sorted({line for each in chosen for line in each.first}):
        run = Run(0, line.split(), AIMED_SHARE * seconds)
        if run.found and not (run.onlyMissing and "--explore" in line):
            tell("| %s | | %s | | %.0f | %s |" % (CONTROL, line, run.seconds, run.found[1]), into)
            return False
    step, replay, why, seeds, spent = play(0, seconds)
    if step:
        print("mutate: %s; replay: %s" % (CONTROL, replay), file=sys.stderr, flush=True)
    tell("| %s | | %s | %d | %.0f | %s |" % (CONTROL, step or "nothing, as it should be", seeds, spent, why), into)
    return step is None


def main():
    parser = argparse.ArgumentParser(prog="scripts/test mutate", description=__doc__.split("\n\n")[0])
    parser.add_argument("names", nargs="*", help="mutations; all when none is named. "
                        "'%s' is the unchanged tree, which must pass" % CONTROL)
    parser.add_argument("--minutes", type=float, default=5, help="of one core, for each mutation (5)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="N", help="mutations played at a time (one per core)")
    parser.add_argument("--into", metavar="FILE", help="append the table to it; what it says was caught is not played again")
    parser.add_argument("--list", action="store_true", help="say what the mutations are, and end")
    parser.add_argument("--check", action="store_true", help="only see whether the patches apply")
    options = parser.parse_args()
    chosen = mutations()
    # All are numbered and built, whichever are played, so that another choice needs no new build.
    numbered = dict(enumerate(chosen, 1))
    known = [each.name for each in chosen]
    for name in options.names:
        if name not in known + [CONTROL]:
            sys.exit("mutate: no mutation is called %s; --list shows them" % name)
    if options.names:
        chosen = [each for each in chosen if each.name in options.names]
    if options.list:
        for each in chosen:
            print("%-32s %s  [%s]" % (each.name, each.what, " ".join(each.covers)))
        return
    if options.check:
        stale = [each.name for each in chosen if subprocess.run(["git", "apply", "--check", each.path], cwd=ROOT).returncode]
        sys.exit("mutate: these do not apply: %s" % " ".join(stale) if stale else 0)
    # At low priority, but once: whoever called may have thought of it.
    os.nice(max(0, 10 - os.nice(0)))
    before = judged(options.into)
    chosen = [each for each in chosen if each.name not in before]
    played, seconds = {number for number, each in numbered.items() if each in chosen}, options.minutes * 60
    originals, mutants = tree(), {number: each.sources() for number, each in numbered.items()}
    shared = build_together(originals, mutants, chosen)
    print("| mutation | covers | caught by | seeds | s | how |")
    print("|---|---|---|---|---|---|", flush=True)
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        results = {CONTROL: pool.submit(control, chosen, seconds, options.into)} if not options.names or CONTROL in options.names else {}
        results |= {numbered[number].name: pool.submit(judge, numbered[number], number, seconds, options.into)
                    for number in sorted(played & shared)}
    failures = [name for name, result in results.items() if not result.result()]
    for number in sorted(played - shared):
        each = numbered[number]
        errors = build(originals | {path: text.encode() for path, text in mutants[number].items()}, [each])
        if errors:
            print("\n".join(errors[:10]), file=sys.stderr, flush=True)
            tell("| %s | | DOES NOT BUILD | | | |" % each.name, options.into)
        if errors or not judge(each, 0, seconds, options.into):
            failures.append(each.name)
    print("%d mutations, %d not as they should be%s" %
          (len(chosen), len(failures), ": " + " ".join(failures) if failures else ""))
    sys.exit(1 if failures else 0)
