"""Reads the index that the compiler writes during a debug build: where each symbol is declared, and where it is used.

It calls the toolchain's libIndexStore, whose functions are declared in LLVM's indexstore.h. Rejected: IndexStoreDB and
swift-syntax, each of which takes minutes to build.
"""

import collections
import ctypes
import pathlib

from toolchain import Handle, library

Occurrence = collections.namedtuple("Occurrence", "file line symbol name is_definition")

# From indexstore.h: a bit of an occurrence's roles, and the kind of dependency that holds a file's symbols.
ROLE_DEFINITION = 1 << 1
DEPENDENCY_RECORD = 2

call = library("libIndexStore.so", prefix="indexstore_")


class Text(ctypes.Structure):
    _fields_ = [("data", ctypes.c_void_p), ("length", ctypes.c_size_t)]

    def __bytes__(self):
        return ctypes.string_at(self.data, self.length)


def text(name, handle):
    return bytes(call(name, Text, handle)).decode()


def collect(name, item_type, convert, *arguments):
    """What `convert` makes of each item that one of the library's `…_apply_f` functions visits. An item lasts only for its visit."""
    items = []
    visit = ctypes.CFUNCTYPE(ctypes.c_bool, ctypes.c_void_p, item_type)(
        lambda _, item: items.append(convert(item)) or True
    )
    call(name, ctypes.c_bool, *arguments, None, visit)
    return items


def record_name(dependency):
    is_record = call("unit_dependency_get_kind", ctypes.c_int, dependency) == DEPENDENCY_RECORD
    return text("unit_dependency_get_name", dependency) if is_record else None


def occurrence(file, handle):
    symbol, line = call("occurrence_get_symbol", Handle, handle), ctypes.c_uint()
    call("occurrence_get_line_col", None, handle, ctypes.byref(line), None)
    is_definition = bool(call("occurrence_get_roles", ctypes.c_uint64, handle) & ROLE_DEFINITION)
    return Occurrence(file, line.value, text("symbol_get_usr", symbol), text("symbol_get_name", symbol), is_definition)


def occurrences(path, files):
    """The occurrences in these source files, by file, from the store at this path. A file that was never compiled is left out."""
    store = call("store_create", Handle, bytes(path), None)
    units = collect("store_units_apply_f", Text, bytes, store, 0)
    records = {}
    # Builds with other options leave other units for the same file, so the newest counts.
    for unit in sorted(units, key=lambda unit: (path / "v5/units" / unit.decode()).stat().st_mtime):
        reader = call("unit_reader_create", Handle, store, unit, None)
        file = pathlib.Path(text("unit_reader_get_main_file", reader))
        if file in files:
            records[file] = [
                name for name in collect("unit_reader_dependencies_apply_f", Handle, record_name, reader) if name
            ]
    found = {file: [] for file in records}
    for file, names in records.items():
        for name in names:
            reader = call("record_reader_create", Handle, store, name.encode(), None)
            found[file] += collect(
                "record_reader_occurrences_apply_f", Handle, lambda item, file=file: occurrence(file, item), reader
            )
    return found
