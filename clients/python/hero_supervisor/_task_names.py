"""Names of tasks, and when a name may be registered again."""

from __future__ import annotations

import contextlib
import inspect
import sys
from pathlib import Path
from typing import Any


def qualified_name(definition: Any) -> str:
    """Returns `MODULE.NAME` for a function or class."""
    return f"{_importable(definition.__module__)}.{definition.__qualname__}"


def _importable(module: str) -> str:
    if module != "__main__":
        return module
    # A worker imports the script under its real name.
    main = sys.modules[module]
    return main.__spec__.name if main.__spec__ else Path(getattr(main, "__file__", module)).stem


class Registration:
    """A function, and the execution of the module that is registering it."""

    def __init__(self, function: Any) -> None:
        self._function = function
        frame = sys._getframe()
        while frame.f_back and frame.f_code.co_name != "<module>":
            frame = frame.f_back
        self._module = _importable(frame.f_globals.get("__name__", ""))
        #: Each import or reload runs a new code object.
        self._execution = frame.f_code

    def may_replace(self, earlier: Registration) -> bool:
        if self._module == earlier._module and self._execution is not earlier._execution:
            return _names(self._function) == _names(earlier._function)
        if self._function == earlier._function or _identity(self._function) == _identity(earlier._function):
            return True
        # The function is defined again, for example by a test that runs twice.
        is_named = inspect.isfunction(self._function) and self._function.__name__ != "<lambda>"
        return is_named and _names(self._function) == _names(earlier._function)

    def supersedes(self, earlier: Registration) -> bool:
        """Whether the earlier function has captured other values, so that this one cannot run its calls."""
        if self._execution is not earlier._execution or not inspect.isfunction(self._function):
            return False
        try:
            return _captured(self._function) != _captured(earlier._function)
        except Exception:  # Some values, such as arrays, cannot be compared.
            return True


def _captured(function: Any) -> list[Any]:
    values = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # The variable is not assigned yet.
            values.append(cell.cell_contents)
    return values


def _names(function: Any) -> list[str]:
    """Returns the function's name. A decorator's wrapper is told apart by the functions that it calls."""
    name = qualified_name(function if hasattr(function, "__qualname__") else type(function))
    inner = _captured(function) if inspect.isfunction(function) and "<locals>" in name else []
    return [name, *(qualified_name(value) for value in inner if inspect.isfunction(value) or inspect.isbuiltin(value))]


def _identity(function: Any) -> list[int]:
    return list(map(id, [function.__code__, *_captured(function)] if inspect.isfunction(function) else [function]))
