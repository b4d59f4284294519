"""Calls the C libraries of the Swift toolchain, which read the files that the compiler leaves in a build."""

import ctypes
import json
import pathlib
import subprocess


class Handle(ctypes.c_void_p):
    """A pointer to one of a library's objects. ctypes would turn a plain `c_void_p` into an integer."""


def library(file, prefix):
    """Returns `call(name, result_type, *arguments)`, which calls the library's function `prefix + name`."""
    target_info = json.loads(subprocess.check_output(["swift", "-print-target-info"]))
    folder = pathlib.Path(target_info["paths"]["runtimeResourcePath"]).parent
    loaded = ctypes.CDLL(folder / file)

    def call(name, result_type, *arguments):
        function = getattr(loaded, prefix + name)
        function.restype = result_type
        return function(*arguments)

    return call
