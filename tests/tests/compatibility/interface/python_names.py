"""Prints the public names of the package `weir`, with the parameters of its functions."""

import importlib
import inspect
import re

MODULES = ["weir", "weir.functions", "weir.notebook"]
# Users get the instances of other classes from the package.
CONSTRUCTED = {"Row", "Tls"}
PROTOCOLS = {"__call__", "__enter__", "__exit__", "__getitem__", "__iter__", "__len__", "__next__"}


def is_own(value):
    return getattr(value, "__module__", "").split(".")[0] == "weir"


def parameters(path, function):
    declared = [parameter for parameter in inspect.signature(function).parameters.values() if parameter.name not in ("self", "cls")]
    for position, parameter in enumerate(declared):
        if parameter.kind is parameter.VAR_POSITIONAL:
            yield f"{path}(*)"
        elif parameter.kind is parameter.VAR_KEYWORD:
            yield f"{path}(**)"
        else:
            item = f"{path}({parameter.name})"
            yield item
            if parameter.kind is not parameter.KEYWORD_ONLY:
                yield f"{item} at {position}"
            if parameter.default is not parameter.empty:
                yield f"{item} is optional"


def members(path, cls):
    if cls.__name__ in CONSTRUCTED:
        yield from parameters(path, cls)
    if issubclass(cls, BaseException):
        yield from (f"{path} extends {base.__name__}" for base in cls.__mro__[1:-1])
    for base in filter(is_own, cls.__mro__):
        assigned = re.findall(r"\bself\.(\w+)(?=[^=\n(]* = )", inspect.getsource(base))
        for name in {*vars(base), *inspect.get_annotations(base), *assigned}:
            if name in PROTOCOLS or not name.startswith("_"):
                yield f"{path}.{name}"
            member = getattr(base, name, None)
            if not name.startswith("_") and inspect.isroutine(member) and is_own(member):
                yield from parameters(f"{path}.{name}", member)


for module in map(importlib.import_module, MODULES):
    for name in module.__all__:
        path, value = f"{module.__name__}.{name}", getattr(module, name)
        details = members(path, value) if inspect.isclass(value) else parameters(path, value) if callable(value) else []
        print(path, *details, sep="\n")
