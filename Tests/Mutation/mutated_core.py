"""Writes the core with mutants in it to `.build-mutation`, compiles it, and links it with the tests.

Only the core is compiled anew. Everything else comes from the debug build, because a mutant changes only the bodies of
functions, and no declaration that other modules use.
"""

import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from mutant import Mutant
from schemata import MutatedSources

ROOT = Path(__file__).resolve().parents[2]
ORIGINAL = ROOT / "Sources" / "UnumCore"
DEBUG_BUILD = ROOT / ".build" / "debug"
BUILD = ROOT / ".build-mutation"
MUTATED = BUILD / "UnumCore"
NUMBER_MODULE = BUILD / "MutantNumber"

# A C module that reads the active mutant's number before anything else runs. Each trial checks that number thousands
# of times, so it must be a plain variable.
NUMBER_C = """#include <stdlib.h>
int mutant_number = 0;
__attribute__((constructor)) static void read_number(void) {
  const char *text = getenv("MUTANT");
  if (text) mutant_number = atoi(text);
}
"""
NUMBER_HEADER = "extern const int mutant_number;\n"
NUMBER_MODULE_MAP = 'module MutantNumber { header "MutantNumber.h" }\n'

MAIN_MODULE_BY_PRODUCT = {"unum": "UnumCLI", "unum-sim": "UnumSimulationCLI"}
# Matches "/path:line:column: error: message".
COMPILE_ERROR = re.compile(r"^(/[^\n:]+):(\d+):(\d+): error: ([^\n]*)", re.MULTILINE)
# How much of a failed command's output is shown.
MAXIMUM_ERRORS = 20
MAXIMUM_CHARACTERS = 4000

Logger = Callable[[str], None]


class CompileError(NamedTuple):
    path: str  # relative to the core's folder
    line: int
    column: int
    message: str

    def __str__(self) -> str:
        return f"{MUTATED / self.path}:{self.line}:{self.column}: {self.message}"


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def sources() -> dict[str, str]:
    """The text of the core's original files, by relative path."""
    paths = sorted(ORIGINAL.rglob("*.swift"))
    return {str(path.relative_to(ORIGINAL)): path.read_text() for path in paths}


def write_core(mutated: MutatedSources) -> None:
    for stale_file in MUTATED.rglob("*.swift"):
        stale_file.unlink()
    for path, text in mutated.texts.items():
        write(MUTATED / path, text)
    write(MUTATED / "Mutant.swift", mutated.support_file())
    write(NUMBER_MODULE / "number.c", NUMBER_C)
    write(NUMBER_MODULE / "MutantNumber.h", NUMBER_HEADER)
    write(NUMBER_MODULE / "module.modulemap", NUMBER_MODULE_MAP)


def package_name() -> str:
    """The debug build's package name. The core needs the same one to see the `package` declarations of `UnumTypes`."""
    description = json.loads((DEBUG_BUILD / "description.json").read_text())
    commands = description["swiftCommands"].values()
    types_command = next(command for command in commands if command["moduleName"] == "UnumTypes")
    arguments = types_command["otherArguments"]
    return arguments[arguments.index("-package-name") + 1]


def compiler(folder: Path, *options: str) -> list[str]:
    """The command that compiles a copy of the core, with the language features that the package turns on."""
    command = ["swiftc", "-wmo", "-module-name", "UnumCore", "-parse-as-library", "-suppress-warnings"]
    command += ["-swift-version", "6", "-package-name", package_name()]
    command += ["-I", str(NUMBER_MODULE), "-I", str(DEBUG_BUILD / "Modules")]
    manifest = (ROOT / "Package.swift").read_text()
    for feature in re.findall(r'enableUpcomingFeature\("(\w+)"\)', manifest):
        command += ["-enable-upcoming-feature", feature]
    files = [str(path) for path in sorted(folder.rglob("*.swift"))]
    return [*command, *options, *files]


def compile_errors() -> list[CompileError]:
    """Compiles the mutated core just far enough to get all errors."""
    command = compiler(MUTATED, "-emit-sil", "-Onone", "-o", "/dev/null")
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    errors = []
    for path, line, column, message in COMPILE_ERROR.findall(result.stderr):
        relative_path = str(Path(path).relative_to(MUTATED))
        errors.append(CompileError(relative_path, int(line), int(column), message))
    if result.returncode != 0 and not errors:
        raise SystemExit(result.stderr[-MAXIMUM_CHARACTERS:])
    return errors


def blame_compile_errors(mutated: MutatedSources, suspects: set[int]) -> set[int]:
    """The numbers of the suspects that keep the written core from compiling."""
    invalid = set()
    for error in compile_errors():
        blamed = mutated.blame(error.path, error.line, error.column, suspects)
        if not blamed:
            raise SystemExit(f"{error}; the core or a required mutant does not compile")
        invalid |= blamed
    return invalid


def write_compilable(required: list[Mutant], optional: list[Mutant], log: Logger) -> list[Mutant]:
    """Writes the core with the required mutants and the optional ones that compile. Returns those optional ones."""
    # The core imports `UnumTypes`.
    debug_build("--target", "UnumTypes")
    while True:
        mutated = MutatedSources(sources(), required + optional)
        suspects = {mutant.number for mutant in optional}
        # Mutants whose edits overlap cannot be written, so they are dropped before the compiler is asked.
        invalid = mutated.overlapping & suspects
        if not invalid:
            write_core(mutated)
            invalid = blame_compile_errors(mutated, suspects)
        if not invalid:
            return optional
        log(f"{len(invalid)} of {len(optional)} mutants do not compile, and are left out")
        optional = [mutant for mutant in optional if mutant.number not in invalid]


def run(command: list[str], folder: Path = ROOT) -> None:
    """Runs a build command. If it fails, the script exits with the command's errors."""
    result = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder)
    if result.returncode == 0:
        return
    output = result.stdout + result.stderr
    errors = [line for line in output.split("\n") if "error:" in line]
    if errors:
        raise SystemExit("\n".join(errors[:MAXIMUM_ERRORS]))
    raise SystemExit(output[-MAXIMUM_CHARACTERS:])


def debug_build(*options: str) -> Path:
    """Brings the debug build up to date, and returns its folder."""
    run(["swift", "build", *options])
    return DEBUG_BUILD.resolve()


def build(log: Logger) -> tuple[Path, Path]:
    """Builds the test program and the simulator with the mutated core, and returns their paths."""
    products = debug_build("--build-tests")
    log("built without mutants")

    objects = BUILD / "objects"
    objects.mkdir(parents=True, exist_ok=True)
    for stale_file in objects.iterdir():
        stale_file.unlink()
    run(compiler(MUTATED, "-c", "-O", "-enable-testing", "-num-threads", "2"), objects)
    run(["clang", "-c", str(NUMBER_MODULE / "number.c")], objects)

    test_program = BUILD / "unumPackageTests"
    simulator = BUILD / "unum-sim"
    for output in test_program, simulator:
        link(products, output.name, objects, output)
    log("built with mutants")
    return test_program, simulator


def objects_outside_core(products: Path, name: str) -> list[str]:
    """The object files that SwiftPM has linked into this product, except those of the core."""
    link_list = products / f"{name}.product" / "Objects.LinkFileList"
    all_objects = link_list.read_text().splitlines()
    other_objects = [path for path in all_objects if "/UnumCore.build/" not in path]
    if not other_objects or other_objects == all_objects:
        raise SystemExit(f"{name} is not linked from the core's objects and others")
    return other_objects


def link(products: Path, name: str, objects: Path, output: Path, is_fuzzer: bool = False) -> None:
    """Links a product as SwiftPM has linked it, but with the core that is compiled in the folder `objects`."""
    other_objects = objects_outside_core(products, name)
    options = []
    if name in MAIN_MODULE_BY_PRODUCT:
        # A program's main function has another name in a debug build, so that tests can be linked with it.
        options += ["-Xlinker", f"--defsym=main={MAIN_MODULE_BY_PRODUCT[name]}_main"]
    if is_fuzzer:
        options.append("-sanitize=fuzzer")
        # libFuzzer brings its own main function.
        other_objects = [path for path in other_objects if f"/{name}.build/" not in path]

    core_objects = [str(path) for path in sorted(objects.glob("*.o"))]
    link_list = objects / f"{name}.objects"
    write(link_list, "\n".join(other_objects + core_objects))
    # The cryptography library has files in C++.
    run(["swiftc", "-emit-executable", "-o", str(output), *options, f"@{link_list}", "-lstdc++"])
