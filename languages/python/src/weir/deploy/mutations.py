"""Follows objects through a notebook's variables, to find the statements that change them in place. Nothing is executed."""

import ast
from collections import ChainMap
from collections.abc import Iterable
from dataclasses import dataclass, field

from . import known_calls as known
from .statements import results_of

# An object is identified by the node that creates it. Everything that is imported from a package is one object, the package's name.
Objects = frozenset[ast.AST | str]
_Code = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda
_Comprehension = ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp


@dataclass(frozen=True)
class Value:
    """The mutable objects that a value may be or be a part of, and those that it may contain."""

    same: Objects = frozenset()
    holds: Objects = frozenset()

    def __or__(self, other: "Value") -> "Value":
        return Value(self.same | other.same, self.holds | other.holds)

    @property
    def objects(self) -> Objects:
        return self.same | self.holds

    @property
    def part(self) -> "Value":
        """An element or attribute."""
        return Value(self.objects)


Scope = ChainMap[str, Value]


@dataclass
class Effects:
    """The global variables whose objects a statement changes, and those that it hands to code that may change them."""

    changes: set[str] = field(default_factory=set)
    may_change: set[str] = field(default_factory=set)
    # Those on which it calls, for no result, a method that usually only reads, such as `merge`.
    touches: set[str] = field(default_factory=set)
    # The packages that it calls, and the unknown ones among them that it calls for no result.
    called_packages: set[str] = field(default_factory=set)
    commanded_packages: set[str] = field(default_factory=set)


def _union(values: Iterable[Value]) -> Value:
    result = Value()
    for value in values:
        result |= value
    return result


def _new(node: ast.AST, content: Objects) -> Value:
    return Value(frozenset([node]), content)


def _data(objects: Objects) -> Objects:
    return frozenset(it for it in objects if not isinstance(it, str | _Code))


class Tracker:
    """Takes the statements in order. Where it cannot tell whether two values share an object, it assumes that they do."""

    def __init__(self) -> None:
        self._globals: Scope = ChainMap()
        # The variables that name a module, and the original names of those that `from ... import` has bound.
        self._modules: set[str] = set()
        self._imported: dict[str, str] = {}
        self._methods: dict[str, list[_Code]] = {}
        self._closures: dict[ast.AST, Scope] = {}
        self._sql_functions: Objects = frozenset()
        self._effects = Effects()
        self._invoked: dict[tuple[ast.AST, tuple[Value, ...]], Value] = {}
        self._declaring = False

    def run(self, node: ast.stmt, sql_functions: Iterable[str]) -> Effects:
        """`sql_functions` are the variables in which the statement declares one. Trying such a function out is no change."""
        variables = list(sql_functions)
        self._effects, self._invoked, self._declaring = Effects(), {}, bool(variables)
        self._visit(node, self._globals, certain=True)
        self._sql_functions |= _union(self._globals.get(name, Value()) for name in variables).same
        return self._effects

    def _reaching(self, objects: Objects) -> set[str]:
        return {name for name, value in self._globals.items() if not objects.isdisjoint(value.objects)}

    def _change(self, objects: Objects, stored: Value, scope: Scope) -> None:
        self._effects.changes |= self._reaching(objects)
        for variables in scope.maps:
            variables.update({name: value | Value(holds=stored.objects) for name, value in variables.items() if not objects.isdisjoint(value.objects)})

    def _assign(self, target: ast.expr, value: Value, scope: Scope, *, certain: bool) -> None:
        if isinstance(target, ast.Name):
            self._bind(target.id, value, scope, certain=certain)
        elif isinstance(target, ast.Attribute | ast.Subscript):
            index = self._visit(target.slice, scope) if isinstance(target, ast.Subscript) else Value()
            self._change(self._visit(target.value, scope).same, value | index, scope)
        else:
            for child in ast.iter_child_nodes(target):
                if isinstance(child, ast.expr):
                    self._assign(child, value.part, scope, certain=certain)

    def _bind(self, name: str, value: Value, scope: Scope, *, certain: bool) -> None:
        scope[name] = value if certain else value | scope.maps[0].get(name, Value())
        if scope is self._globals:
            self._modules.discard(name)
            self._imported.pop(name, None)

    def _visit(self, node: ast.AST, scope: Scope, *, certain: bool = False) -> Value:
        """The value of an expression, or what a statement returns. A `certain` statement is not in a branch or loop."""
        match node:
            case ast.Name():
                return scope.get(node.id, Value())
            case ast.Call():
                return self._call(node, scope, discarded=False)
            case ast.Expr(value=ast.Call() as call):
                self._call(call, scope, discarded=True)
                return Value()
            case ast.Attribute() | ast.Subscript() | ast.Starred():
                return self._children(node, scope)[0].part
            case ast.Lambda() | ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                return self._define(node, scope, certain=certain)
            case ast.Import() | ast.ImportFrom():
                self._import(node, scope, certain=certain)
                return Value()
            case ast.Assign() | ast.AnnAssign() | ast.AugAssign() | ast.NamedExpr() | ast.Delete():
                return self._assignment(node, scope, certain=certain)
            case ast.For() | ast.AsyncFor() | ast.While() | ast.withitem() | ast.Match():
                return self._block(node, scope)
        return self._comprehension(node, scope) if isinstance(node, _Comprehension) else self._combine(node, scope)

    def _children(self, node: ast.AST, scope: Scope) -> list[Value]:
        return [self._visit(child, scope) for child in ast.iter_child_nodes(node)]

    def _combine(self, node: ast.AST, scope: Scope) -> Value:
        value = _union(self._children(node, scope))
        if isinstance(node, ast.List | ast.Set | ast.Dict) or (isinstance(node, ast.Tuple | ast.BinOp | ast.Yield) and value.objects):
            return _new(node, value.objects)
        return Value() if isinstance(node, ast.Compare | ast.JoinedStr) else value

    def _comprehension(self, node: _Comprehension, scope: Scope) -> Value:
        scope = scope.new_child()
        for loop in node.generators:
            self._assign(loop.target, self._visit(loop.iter, scope).part, scope, certain=True)
            for condition in loop.ifs:
                self._visit(condition, scope)
        return _new(node, _union(self._visit(result, scope) for result in results_of(node)).objects)

    def _assignment(self, node: ast.Assign | ast.AnnAssign | ast.AugAssign | ast.NamedExpr | ast.Delete, scope: Scope, *, certain: bool) -> Value:
        source = None if isinstance(node, ast.Delete) else node.value
        value = self._visit(source, scope) if source else Value()
        if isinstance(node, ast.AugAssign):
            self._change(self._visit(node.target, scope).same, value, scope)
            return Value()
        for target in node.targets if isinstance(node, ast.Assign | ast.Delete) else [node.target]:
            self._assign(target, value, scope, certain=certain and source is not None)
        return value if isinstance(node, ast.NamedExpr) else Value()

    def _block(self, node: ast.For | ast.AsyncFor | ast.While | ast.withitem | ast.Match, scope: Scope) -> Value:
        if isinstance(node, ast.withitem):
            value = self._visit(node.context_expr, scope)
            if node.optional_vars:
                self._assign(node.optional_vars, value, scope, certain=False)
            return Value()
        if isinstance(node, ast.Match):
            subject = self._visit(node.subject, scope).part
            for pattern in ast.walk(node):
                if isinstance(pattern, ast.MatchAs | ast.MatchStar) and pattern.name:
                    self._bind(pattern.name, subject, scope, certain=False)
            return _union(self._visit(case, scope) for case in node.cases)
        if not isinstance(node, ast.While):
            self._assign(node.target, self._visit(node.iter, scope).part, scope, certain=True)
        # The second pass sees what the first has assigned.
        return _union(self._children(node, scope) + self._children(node, scope))

    def _import(self, node: ast.Import | ast.ImportFrom, scope: Scope, *, certain: bool) -> None:
        for alias in node.names:
            name = alias.asname or alias.name.partition(".")[0]
            module = alias.name if isinstance(node, ast.Import) else node.module or ""
            self._bind(name, Value(frozenset([module.partition(".")[0]])), scope, certain=certain)
            if isinstance(node, ast.Import):
                self._modules.add(name)
            else:
                self._imported[name] = alias.name

    def _define(self, node: _Code | ast.ClassDef, scope: Scope, *, certain: bool) -> Value:
        if isinstance(node, ast.ClassDef):
            members = scope.new_child()
            content = [self._visit(child, members) for child in [*node.bases, *node.body]] + list(members.maps[0].values())
            for method in node.body:
                if isinstance(method, _Code) and not isinstance(method, ast.Lambda):
                    self._methods.setdefault(method.name, []).append(method)
                    self._closures[method] = scope
            value = _new(node, _data(_union(content).objects))
        else:
            self._closures[node] = scope
            defaults = [self._visit(default, scope) for default in [*node.args.defaults, *node.args.kw_defaults] if default]
            captured = [value for variables in scope.maps[:-1] for value in variables.values()]
            value = _new(node, _union(defaults + captured).objects)
        if isinstance(node, ast.Lambda):
            return value
        self._bind(node.name, value, scope, certain=certain)
        return Value()

    def _invoke(self, code: _Code, positional: list[Value], others: Value) -> Value:
        """Follows a call of the notebook's own code. `others` is passed for all parameters after the positional ones."""
        key = (code, (*positional, others))
        if key in self._invoked:
            return self._invoked[key]
        self._invoked[key] = Value()
        scope = self._closures[code].new_child()
        signature = code.args
        defaults = _union(self._visit(it, self._closures[code]) for it in [*signature.defaults, *signature.kw_defaults] if it)
        names = [it.arg for it in signature.posonlyargs + signature.args]
        rest = _union([others, defaults, *positional[len(names) :]])
        scope.update({it.arg: rest for it in ast.iter_child_nodes(signature) if isinstance(it, ast.arg)})
        scope.update(zip(names, positional, strict=False))
        result = _union(self._visit(it, scope) for it in (code.body if isinstance(code.body, list) else [code.body]))
        for name in (name for it in ast.walk(code) if isinstance(it, ast.Global) for name in it.names if name in scope.maps[0]):
            self._bind(name, scope[name], self._globals, certain=False)
            self._effects.changes.add(name)
        self._invoked[key] = result
        return result

    def _call(self, node: ast.Call, scope: Scope, *, discarded: bool) -> Value:
        owner = self._visit(node.func.value if isinstance(node.func, ast.Attribute) else node.func, scope)
        positional = [self._visit(argument, scope) for argument in node.args]
        keywords = {keyword: self._visit(keyword.value, scope) for keyword in node.keywords}
        arguments = _union([*positional, *keywords.values()])
        if self._declaring or not owner.same.isdisjoint(self._sql_functions):
            return _new(node, arguments.objects)
        unpacks = any(isinstance(argument, ast.Starred) for argument in node.args)
        result = self._own_call(node, owner, [] if unpacks else positional, arguments if unpacks else _union(keywords.values()))
        if result is not None:
            return result
        for keyword, value in keywords.items():
            if keyword.arg == "out" or (keyword.arg == "inplace" and ast.unparse(keyword.value) != "False"):
                self._change((value if keyword.arg == "out" else owner).same, Value(), scope)
        # A library calls the functions that it is given, as `map` does.
        elements = Value(_data((owner | arguments).objects))
        callbacks = [self._invoke(it, [], elements) for it in arguments.same - self._sql_functions if isinstance(it, _Code)]
        result = self._library_call(node, owner, positional[0] if positional else arguments, arguments, scope, discarded=discarded)
        return result | Value(holds=_union(callbacks).objects) if result.same else result

    def _own_call(self, node: ast.Call, owner: Value, positional: list[Value], others: Value) -> Value | None:
        """None unless the notebook defines the function, class or method."""
        if isinstance(node.func, ast.Attribute):
            classes = [it for it in owner.objects if isinstance(it, ast.ClassDef)]
            methods = [method for method in self._methods.get(node.func.attr, []) if any(method in it.body for it in classes)]
            # The parameters of a decorated method, such as a static one, may not start with `self`.
            calls = [
                (it, [], _union([owner, others, *positional])) if getattr(it, "decorator_list", []) else (it, [owner, *positional], others) for it in methods
            ]
            results = [self._invoke(*call) for call in calls]
            # The method may be that of a container which holds such objects.
            return _union(results) if results and not known.CHANGING_METHODS.fullmatch(node.func.attr) else None
        results = [self._invoke(it, positional, others) for it in owner.same if isinstance(it, _Code)]
        if classes := [it for it in owner.same if isinstance(it, ast.ClassDef)]:
            instance = _new(node, _union([owner, others, *positional]).objects)
            constructors = [method for method in self._methods.get("__init__", []) if any(method in it.body for it in classes)]
            results += [instance, *(self._invoke(it, [instance, *positional], others) for it in constructors)]
        return _union(results) if results else None

    def _library_call(self, node: ast.Call, owner: Value, first: Value, arguments: Value, scope: Scope, *, discarded: bool) -> Value:
        function = node.func
        name = function.attr if isinstance(function, ast.Attribute) else self._imported.get(function.id, function.id) if isinstance(function, ast.Name) else ""
        packages = frozenset(it for it in owner.same if isinstance(it, str))
        is_imported = bool(packages) and packages == owner.same
        self._effects.called_packages |= packages
        if is_imported and discarded and not known.READING_METHODS.fullmatch(name) and not known.SELECTING_METHODS.fullmatch(name):
            self._effects.commanded_packages |= {it for it in packages if not known.READING_MODULES.fullmatch(it)}
        if isinstance(function, ast.Attribute):
            in_module = isinstance(function.value, ast.Name) and function.value.id in self._modules
            # Otherwise, it is as likely a function of a submodule, such as `np.ma.append`.
            is_update = known.CHANGING_METHODS.fullmatch(name) and (discarded or name.startswith(("pop", "setdefault")))
            if not is_imported or (not in_module and is_update):
                if discarded and not any(isinstance(it, ast.Attribute) and known.DISPLAY_METHODS.fullmatch(it.attr) for it in ast.walk(function)):
                    self._effects.touches |= self._reaching(_data(owner.same))
                return self._method_call(node, name, owner, arguments, scope)
            if not in_module and discarded and not known.READING_METHODS.fullmatch(name) and not known.SELECTING_METHODS.fullmatch(name):
                self._effects.may_change |= self._reaching(frozenset(it for it in packages if not known.READING_MODULES.fullmatch(it)))
        content = _data((owner | arguments).objects)
        is_known = all(map(known.READING_MODULES.fullmatch, packages))
        if known.CHANGING_FUNCTIONS.fullmatch(name):
            self._change(first.same, arguments, scope)
        elif known.CONFIGURING_FUNCTIONS.fullmatch(name) and is_imported:
            self._change(packages, arguments, scope)
        elif name in ("exec", "globals") and not owner.same:
            self._effects.may_change |= self._globals.keys()
        elif (is_known and known.SCALAR_FUNCTIONS.fullmatch(name)) or packages == {"math"}:
            return Value()
        elif known.COPYING_FUNCTIONS.fullmatch(name):
            return _new(node, frozenset() if name == "deepcopy" else content)
        elif not (known.SELECTING_FUNCTIONS.fullmatch(name) or (is_imported and is_known)):
            self._effects.may_change |= self._reaching(content)
        # A constructor returns a new object, and a function such as `decimal.getcontext` returns a part of its module.
        return _new(node, content) if name[:1].isupper() else Value(content | {node} | (packages if name.startswith("get") else frozenset()))

    def _method_call(self, node: ast.Call, name: str, owner: Value, arguments: Value, scope: Scope) -> Value:
        content = _data((owner | arguments).objects)
        if known.READING_METHODS.fullmatch(name):
            return _new(node, content)
        if known.CHANGING_METHODS.fullmatch(name):
            self._change(owner.same, arguments, scope)
        elif name == "shuffle":
            self._change(owner.same | arguments.same, Value(), scope)
        elif not known.SELECTING_METHODS.fullmatch(name):
            self._effects.may_change |= self._reaching(content)
        return Value(content | {node})
