"""Reads the index that the compiler writes during a debug build: where each symbol is declared, and where it is used.

It calls the toolchain's libIndexStore, whose functions are declared in LLVM's indexstore.h. The store has a *unit* for
each compilation of a file. A unit names *records*, which hold the occurrences of symbols.

Rejected: IndexStoreDB and swift-syntax, each of which takes minutes to build.
"""

import ctypes
import pathlib
from typing import NamedTuple

from toolchain import Handle, library

# From indexstore.h: a bit of an occurrence's roles, and the kind of dependency that holds a file's symbols.
ROLE_DEFINITION = 1 << 1
DEPENDENCY_RECORD = 2
# Arguments of the library's functions.
UNSORTED = 0
NO_CONTEXT = None
IGNORE_ERROR = None
IGNORE_COLUMN = None

call = library("libIndexStore.so", prefix="indexstore_")


class Occurrence(NamedTuple):
    file: pathlib.Path
    line: int
    # The compiler's unique identifier of the symbol (USR).
    symbol: str
    name: str
    is_definition: bool


class StringRef(ctypes.Structure):
    _fields_ = [("data", ctypes.c_void_p), ("length", ctypes.c_size_t)]

    def __bytes__(self):
        return ctypes.string_at(self.data, self.length)


def get_string(function, handle):
    return bytes(call(function, StringRef, handle)).decode()


def collect(function, *arguments, item_type, convert):
    """Calls one of the library's iterators, `…_apply_f`, and returns the items.

    An item is valid only during its callback, so `convert` must copy it into a Python value.
    """
    items = []

    @ctypes.CFUNCTYPE(ctypes.c_bool, ctypes.c_void_p, item_type)
    def visit(_context, item):
        items.append(convert(item))
        return True  # Continue with the next item.

    call(function, ctypes.c_bool, *arguments, NO_CONTEXT, visit)
    return items


def record_names(unit_reader):
    def name_if_record(dependency):
        if call("unit_dependency_get_kind", ctypes.c_int, dependency) != DEPENDENCY_RECORD:
            return None
        return get_string("unit_dependency_get_name", dependency)

    names = collect("unit_reader_dependencies_apply_f", unit_reader, item_type=Handle, convert=name_if_record)
    return [name for name in names if name]


def read_record(store, record_name, file):
    def read_occurrence(handle):
        symbol = call("occurrence_get_symbol", Handle, handle)
        roles = call("occurrence_get_roles", ctypes.c_uint64, handle)
        line = ctypes.c_uint()
        call("occurrence_get_line_col", None, handle, ctypes.byref(line), IGNORE_COLUMN)
        return Occurrence(
            file=file,
            line=line.value,
            symbol=get_string("symbol_get_usr", symbol),
            name=get_string("symbol_get_name", symbol),
            is_definition=bool(roles & ROLE_DEFINITION),
        )

    reader = call("record_reader_create", Handle, store, record_name.encode(), IGNORE_ERROR)
    return collect("record_reader_occurrences_apply_f", reader, item_type=Handle, convert=read_occurrence)


def units_from_oldest(store, store_path):
    def modification_time(unit):
        return (store_path / "v5/units" / unit.decode()).stat().st_mtime

    units = collect("store_units_apply_f", store, UNSORTED, item_type=StringRef, convert=bytes)
    return sorted(units, key=modification_time)


def occurrences(store_path, files):
    """The occurrences in these source files, by file. A file that was never compiled is left out."""
    store = call("store_create", Handle, bytes(store_path), IGNORE_ERROR)
    records = {}
    # Builds with different options leave several units for one file. The newest replaces the others.
    for unit in units_from_oldest(store, store_path):
        reader = call("unit_reader_create", Handle, store, unit, IGNORE_ERROR)
        file = pathlib.Path(get_string("unit_reader_get_main_file", reader))
        if file in files:
            records[file] = record_names(reader)

    found = {file: [] for file in records}
    for file, names in records.items():
        for name in names:
            found[file] += read_record(store, name, file)
    return found
