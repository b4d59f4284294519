"""The core with mutants in it, under `.build-mutation`: how it is written, compiled, and linked with the tests.

Only the core is compiled anew. Everything else comes from the debug build, because a mutant changes what functions do, and
no declaration that others have seen.
"""

import json
import pathlib
import re
import subprocess

from schemata import Copy

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = ROOT / ".build-mutation"
ORIGINAL = ROOT / "Sources" / "UnumCore"
CORE = BUILD / "UnumCore"
NUMBER = BUILD / "MutantNumber"

# Read once, before anything else runs: each trial asks for it thousands of times, so it must be a word of memory.
NUMBER_C = """#include <stdlib.h>
int mutant_number = 0;
__attribute__((constructor)) static void read_number(void) {
  const char *text = getenv("MUTANT");
  if (text) mutant_number = atoi(text);
}
"""
NUMBER_HEADER = "extern const int mutant_number;\n"
NUMBER_MODULE = 'module MutantNumber { header "MutantNumber.h" }\n'


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def sources():
    return {str(path.relative_to(ORIGINAL)): path.read_text() for path in sorted(ORIGINAL.rglob("*.swift"))}


def write_core(copy):
    for path in CORE.rglob("*.swift"):
        path.unlink()
    for path, text in copy.texts.items():
        write(CORE / path, text)
    write(CORE / "Mutant.swift", copy.support)
    for name, text in ("number.c", NUMBER_C), ("MutantNumber.h", NUMBER_HEADER), ("module.modulemap", NUMBER_MODULE):
        write(NUMBER / name, text)


def package_name():
    """The name under which the debug build was compiled, which the core needs to see the `package` declarations of `UnumTypes`."""
    commands = json.loads((ROOT / ".build/debug/description.json").read_text())["swiftCommands"].values()
    words = next(command["otherArguments"] for command in commands if command["moduleName"] == "UnumTypes")
    return words[words.index("-package-name") + 1]


def compiler(folder, *options):
    """The command that compiles a copy of the core, with the language features that the package turns on."""
    command = [
        "swiftc",
        "-wmo",
        "-module-name",
        "UnumCore",
        "-parse-as-library",
        "-suppress-warnings",
        "-swift-version",
        "6",
    ]
    command += ["-package-name", package_name(), "-I", str(NUMBER), "-I", str(ROOT / ".build" / "debug" / "Modules")]
    for feature in re.findall(r'enableUpcomingFeature\("(\w+)"\)', (ROOT / "Package.swift").read_text()):
        command += ["-enable-upcoming-feature", feature]
    return [*command, *options, *(str(path) for path in sorted(folder.rglob("*.swift")))]


def compile_errors():
    """The places where the copy of the core does not compile."""
    command = compiler(CORE, "-emit-sil", "-Onone", "-o", "/dev/null")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    found = re.findall(r"^(/[^\n:]+):(\d+):(\d+): error: ([^\n]*)", done.stderr, re.M)
    if done.returncode and not found:
        raise SystemExit(done.stderr[-4000:])
    return [(str(pathlib.Path(path).relative_to(CORE)), int(line), int(at), text) for path, line, at, text in found]


def invalid_in(copy, suspects):
    """Writes the copy, and returns the numbers of the suspects that keep it from compiling."""
    write_core(copy)
    invalid = set()
    for path, line, column, text in compile_errors():
        blamed = copy.blamed(path, line, column, suspects)
        if not blamed:
            raise SystemExit(f"{CORE / path}:{line}:{column}: {text}; the core or a required mutant does not compile")
        invalid |= blamed
    return invalid


def write_valid(required, mutants, say):
    """Writes the core with the required mutants and those of the others that compile. Returns the latter."""
    # The core imports `UnumTypes`.
    debug_build("--target", "UnumTypes")
    while True:
        copy = Copy(sources(), required + mutants)
        suspects = {mutant.number for mutant in mutants}
        invalid = (copy.overlapping() & suspects) or invalid_in(copy, suspects)
        if not invalid:
            return mutants
        say(f"{len(invalid)} of {len(mutants)} mutants do not compile, and are left out")
        mutants = [mutant for mutant in mutants if mutant.number not in invalid]


def run(command, folder=ROOT):
    """Runs a build command; ends the script with its errors if it fails."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    if done.returncode:
        errors = [line for line in (done.stdout + done.stderr).split("\n") if "error:" in line]
        raise SystemExit("\n".join(errors[:20]) or (done.stdout + done.stderr)[-4000:])
    return done.stdout


def debug_build(*options):
    """Brings the debug build up to date, and returns its folder."""
    run(["swift", "build", *options])
    return (ROOT / ".build" / "debug").resolve()


def build(say):
    """Builds the tests and the simulator; returns the paths of both."""
    products = debug_build("--build-tests")
    say("built without mutants")
    objects = BUILD / "objects"
    objects.mkdir(parents=True, exist_ok=True)
    for path in objects.iterdir():
        path.unlink()
    run(compiler(CORE, "-c", "-O", "-enable-testing", "-num-threads", "2"), objects)
    run(["clang", "-c", str(NUMBER / "number.c")], objects)
    tests, program = BUILD / "unumPackageTests", BUILD / "unum-sim"
    for output in tests, program:
        link(products, output.name, objects, output)
    say("built with mutants")
    return tests, program


def link(products, name, objects, output, is_fuzzer=False):
    """Links a product as the package manager has linked it, but with the core that is compiled in the folder `objects`."""
    listed = (products / f"{name}.product" / "Objects.LinkFileList").read_text().split("\n")
    others = [path for path in listed if path and "/UnumCore.build/" not in path]
    if not 0 < len(others) < len(listed) - 1:
        raise SystemExit(f"{name} is not linked from the core's objects and others")
    if is_fuzzer:
        # libFuzzer brings its own main function.
        others = [path for path in others if f"/{name}.build/" not in path]
    files = objects / f"{name}.objects"
    write(files, "\n".join([*others, *(str(path) for path in sorted(objects.glob("*.o")))]))
    # A program's main function has another name in a debug build, so that tests can be linked with it.
    module = {"unum": "UnumCLI", "unum-sim": "UnumSimulationCLI"}.get(name)
    options = ["-Xlinker", f"--defsym=main={module}_main"] if module else []
    if is_fuzzer:
        options.append("-sanitize=fuzzer")
    # The cryptography has files in C++.
    run(["swiftc", "-emit-executable", "-o", str(output), *options, f"@{files}", "-lstdc++"])
