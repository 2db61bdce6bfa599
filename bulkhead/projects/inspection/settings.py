"""Analyzes a project's settings statically: what each depends on, and under which conditions."""

import ast
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import Any, NamedTuple

from bulkhead.projects.inspection.environment import UNKNOWN, Reader, Variable, constant, required_fields
from bulkhead.projects.inspection.layout import PRODUCTION, Layout

_ADDING = {"append", "extend", "insert", "update", "setdefault"}
# Conditions that do not hold in production.
_DEVELOPMENT = re.compile(
    r"(\w+\.)?(IS_)?(DEBUG|DEV|DEVELOPMENT|LOCAL|TEST|TESTING)|.*\bsys\.argv.*", re.DOTALL
)
_DYNAMIC = re.compile(r"\b(exec|import_module|__import__|include|globals|locals)\(")
_MOST_MODULES = 100
_DEEPEST = 30


class Test(NamedTuple):
    condition: ast.expr
    outcome: bool


class Statement(NamedTuple):
    """An assignment, or a bare expression with an empty name."""

    name: str
    value: ast.expr
    tests: tuple[Test, ...]  # around it, the outermost first
    scope: str  # name of the enclosing function
    number: int  # in execution order
    adds: bool  # to an earlier value
    file: PurePosixPath


class Part(NamedTuple):
    node: ast.AST
    statement: Statement  # that contains it


class Settings:
    """The assignments of the settings module, and of the project's modules that it imports."""

    def __init__(self, layout: Layout, module: str) -> None:
        self.layout = layout
        self.configuration = ""  # the class, with django-configurations
        self.statements: list[Statement] = []
        self.refusals: list[Statement] = []  # conditions under which the settings raise an error
        self._by_name: dict[tuple[str, str], list[Statement]] = defaultdict(list)  # by scope and name
        self._by_scope: dict[str, list[Statement]] = defaultdict(list)
        self._reader = Reader()
        self._modules: set[PurePosixPath] = set()
        self._file = PurePosixPath()
        self._scope = ""
        self._module(module)

    # Reading the modules, in execution order.

    def _module(self, name: str) -> None:
        self._load(self.layout.tree.find(name, self.layout.bases))

    def _load(self, path: PurePosixPath | None) -> None:
        if path is None or path in self._modules or len(self._modules) >= _MOST_MODULES:
            return
        self._modules.add(path)
        outer, self._file = self._file, path
        body = self.layout.tree.module(path).body
        classes = {node.name: node for node in body if isinstance(node, ast.ClassDef)}
        self._walk([node for node in body if not isinstance(node, ast.ClassDef)], ())
        for node in classes.values():
            for read in required_fields(node):
                self._note("", read, ())
        bases = {ast.unparse(base) for node in classes.values() for base in node.bases}
        if bases & {"Configuration", "configurations.Configuration"}:
            names = {class_name.lower(): class_name for class_name in classes}
            self.configuration = next(
                (names[class_name] for class_name in PRODUCTION if class_name in names), [*classes][-1]
            )
            self._class(classes, self.configuration)
        self._file = outer

    def _class(self, classes: dict[str, ast.ClassDef], name: str) -> None:
        node = classes.pop(name, None)
        if node is not None:
            for base in reversed(node.bases):
                self._class(classes, ast.unparse(base))
            self._walk(node.body, ())

    def _walk(self, nodes: Sequence[ast.stmt], tests: tuple[Test, ...]) -> None:
        for node in nodes:
            match node:
                case ast.Import(names=imported):
                    for alias in imported:
                        self._module(alias.name)
                case ast.ImportFrom(names=imported):
                    module = self._absolute(node)
                    self._module(module)
                    for alias in imported:
                        self._module(f"{module}.{alias.name}")
                case ast.Assign(targets=targets, value=value):
                    for target in targets:
                        self._assign(target, value, tests)
                case ast.AnnAssign(target=target, value=ast.expr() as value):
                    self._assign(target, value, tests)
                case ast.AugAssign(target=target, value=value):
                    self._assign(target, value, tests, adds=True)
                case ast.Expr(value=ast.Call(func=ast.Attribute(target, method), args=[*_, value])) if (
                    method in _ADDING
                ):
                    self._assign(target, value, tests, adds=True)
                case ast.Expr(value=ast.Call(func=ast.Name("include"), args=files)):  # django-split-settings
                    for path in self._included(files):
                        self._load(path)
                case ast.Expr(value=value) | ast.Return(value=ast.expr() as value) | ast.Assert(test=value):
                    self._note("", value, tests)
                case ast.Raise() if tests and tests[0].outcome and not self._scope:
                    self.refusals.append(self._statement("", tests[0].condition, tests))
                case ast.If(test=test, body=body, orelse=orelse):
                    self._note("", test, tests)
                    self._walk(body, (*tests, Test(test, True)))
                    self._walk(orelse, (*tests, Test(test, False)))
                case ast.Match(subject=subject, cases=cases):
                    for case in cases:
                        self._walk(case.body, (*tests, Test(_equals(subject, case.pattern), True)))
                case ast.Try(body=body, handlers=handlers, orelse=orelse, finalbody=finalbody):
                    # Treated as conditional, because the handlers catch a missing variable.
                    guarded = (*tests, Test(ast.Constant(True), True))
                    for part in (body, *(handler.body for handler in handlers), orelse):
                        self._walk(part, guarded)
                    self._walk(finalbody, tests)
                case ast.With(body=body) | ast.For(body=body) | ast.While(body=body):
                    self._walk(body, tests)
                case ast.FunctionDef(name=name, body=body):
                    self._reader.learn_function(node)
                    outer, self._scope = self._scope, name
                    self._walk(body, ())
                    self._scope = outer

    def _absolute(self, node: ast.ImportFrom) -> str:
        if not node.level:
            return node.module or ""
        package = PurePosixPath(*self._file.parts[: -node.level], *(node.module or "").split("."))
        return self.layout.module_of(package / "__init__.py")

    def _included(self, files: Sequence[ast.expr]) -> Iterator[PurePosixPath]:
        for file in files:
            if isinstance(name := constant(file), str):
                yield from self.layout.tree.below(self._file.parent, name)

    def _assign(
        self, target: ast.expr, value: ast.expr, tests: tuple[Test, ...], *, adds: bool = False
    ) -> None:
        if isinstance(target, ast.Attribute) and target.attr == "prefix":  # django-environ
            self._reader.prefixes[ast.unparse(target.value)] = str(constant(value))
        while isinstance(target, ast.Subscript):  # DATABASES["default"]["HOST"] = ...
            value, target, adds = ast.Dict([target.slice], [value]), target.value, True
        if isinstance(target, ast.Tuple):
            for element in target.elts:
                self._assign(element, value, tests, adds=adds)
        elif isinstance(target, ast.Name):
            self._note(target.id, value, tests, adds=adds)
            self._reader.learn_object(target.id, value)

    def _note(self, name: str, value: ast.expr, tests: tuple[Test, ...], *, adds: bool = False) -> None:
        for node in ast.walk(value):
            if isinstance(node, ast.NamedExpr):  # if value := os.getenv("X"):
                self._note(node.target.id, node.value, tests)
        statement = self._statement(name, value, tests, adds=adds)
        self.statements.append(statement)
        self._by_name[self._scope, name].append(statement)
        if self._scope:
            self._by_scope[self._scope].append(statement)

    def _statement(
        self, name: str, value: ast.expr, tests: tuple[Test, ...], *, adds: bool = False
    ) -> Statement:
        return Statement(name, value, tests, self._scope, len(self.statements), adds, self._file)

    # Queries.

    def current(self, name: str, user: Statement | None = None) -> list[Statement]:
        """Returns the assignments that may determine a name in production, last first. `user`: the statement
        that uses the name."""
        user = user or self._statement("", ast.Name(name), ())
        for scope in dict.fromkeys((user.scope, "")):
            assignments = []
            for statement in reversed(self._by_name.get((scope, name), ())):
                if (scope == user.scope and statement.number >= user.number) or not in_production(
                    statement.tests
                ):
                    continue
                assignments.append(statement)
                if not statement.adds and statement.tests == user.tests[: len(statement.tests)]:
                    break
            if assignments:
                return assignments
        return []

    @property
    def names(self) -> list[str]:
        """The names of all settings."""
        return [name for scope, name in self._by_name if not scope and name.isupper() and self.current(name)]

    def may_use(self, name: str) -> bool:
        """Whether the settings read this one. True also if they load code that this analysis cannot see."""
        tree = self.layout.tree
        if tree.unparsed or any(_DYNAMIC.search(tree.text(path)) for path in self._modules):
            return True
        nodes = (node for path in self._modules for node in ast.walk(tree.module(path)))
        return any(
            isinstance(node.ctx, ast.Load) and name == (node.id if isinstance(node, ast.Name) else node.attr)
            for node in nodes
            if isinstance(node, ast.Name | ast.Attribute)
        )

    def has_app(self, name: str) -> bool:
        """Also true if the app is only named in a file that cannot be parsed."""
        unparsed = map(self.layout.tree.text, self.layout.tree.unparsed)
        return any(app.startswith(name) for app in self.texts("INSTALLED_APPS")) or any(
            name in text for text in unparsed
        )

    def parts(self, statement: Statement, seen: set[int] | None = None, depth: int = 0) -> Iterator[Part]:
        """Yields every node that a value depends on, following names and the project's own functions."""
        seen = set() if seen is None else seen
        for node in ast.walk(statement.value):
            yield Part(node, statement)
            sources: Sequence[Statement] = ()
            if isinstance(node, ast.Name):
                sources = self.current(node.id, statement)
            elif isinstance(node, ast.Call):
                sources = self._by_scope.get(ast.unparse(node.func).rpartition(".")[2], ())
            for source in sources:
                if source.number not in seen and depth < _DEEPEST:
                    seen.add(source.number)
                    yield from self.parts(
                        source._replace(tests=statement.tests + source.tests), seen, depth + 1
                    )

    def parts_of(self, name: str) -> Iterator[Part]:
        for statement in self.current(name):
            yield from self.parts(statement)

    def read(self, part: Part) -> Variable | None:
        """The environment variable that this part reads."""
        return self._reader.variable(part.node, part.statement.name)

    def variables(self, name: str) -> list[Variable]:
        """Returns the environment variables that a setting depends on."""
        return [variable for part in self.parts_of(name) if (variable := self.read(part))]

    def direct(self, value: ast.expr, at: Statement | None = None) -> Variable | None:
        """The variable that has exactly this value."""
        at = (at or self._statement("", value, ()))._replace(value=value)
        while isinstance(at.value, ast.Name) and (assignments := self.current(at.value.id, at)):
            at = assignments[-1]
        return self.read(Part(at.value, at))

    def texts(self, name: str) -> set[str]:
        """Returns all string literals in a setting."""
        nodes = (part.node for part in self.parts_of(name))
        return {
            node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)
        }

    def value(self, name: str) -> Any:
        """Returns a setting's literal value or default, or None if the setting is absent."""
        assignments = self.current(name)
        value = constant(assignments[0].value) if assignments else None
        read = self.read(Part(assignments[0].value, assignments[0])) if value is UNKNOWN else None
        return read.default if read else value


def in_production(tests: Sequence[Test]) -> bool:
    return not any(_is_development(condition, outcome) for condition, outcome in tests)


def _is_development(condition: ast.expr, outcome: bool) -> bool:
    match condition:
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            return _is_development(operand, not outcome)
        case ast.BoolOp(op=ast.And(), values=values) if outcome:
            return any(_is_development(operand_value, True) for operand_value in values)
    return outcome and _DEVELOPMENT.fullmatch(ast.unparse(condition)) is not None


def _equals(subject: ast.expr, pattern: ast.pattern) -> ast.expr:
    """A `case` as a comparison."""
    value = pattern.value if isinstance(pattern, ast.MatchValue) else ast.Constant(None)
    return ast.Compare(subject, [ast.Eq()], [value])
