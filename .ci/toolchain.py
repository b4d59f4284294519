"""Calls the C libraries of the Swift toolchain, which read the files that the compiler leaves in a build."""

import ctypes
import json
import pathlib
import subprocess


class Handle(ctypes.c_void_p):
    """A pointer to one of a library's objects. ctypes would turn a plain `c_void_p` into an integer."""


def library(file, prefix):
    """Returns a function that calls into the library. It takes a name without the prefix, the result's type, and the arguments."""
    paths = json.loads(subprocess.check_output(["swift", "-print-target-info"]))["paths"]
    loaded = ctypes.CDLL(pathlib.Path(paths["runtimeResourcePath"]).parent / file)

    def call(name, result, *arguments):
        function = getattr(loaded, prefix + name)
        function.restype = result
        return function(*arguments)

    return call
