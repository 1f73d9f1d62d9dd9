"""Translates templates that only compare and calculate. They are parsed, and never rendered.

A template yields a constant, or a :class:`~.scope.Computed`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, Final

from jinja2 import Environment, TemplateSyntaxError, nodes

from kvagents.framework import shown
from kvagents.framework.planning.expression import MAX_CHARS, ExpressionError
from kvagents.framework.planning.moments import DAYS
from kvagents.rules.home_assistant.entities import entity_ids
from kvagents.rules.home_assistant.logic import (
    FALSE,
    TRUE,
    UNKNOWN,
    all_of,
    any_of,
    as_number,
    has_state,
    is_in,
    name_of,
    negated,
    subjects,
    unless,
    words_of,
)
from kvagents.rules.home_assistant.operands import (
    UNDEFINED,
    TooComplex,
    as_boolean,
    as_native,
    as_operand,
    calculated,
    item_of,
    type_of,
)
from kvagents.rules.home_assistant.scope import Computed, Scope
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    is_template,
    mapping,
    require_readable,
    seconds,
)
from kvagents.rules.home_assistant.texts import clock_text, joined

MAX_TEXT: Final = 10_000
_SIGNS: Final = {"eq": "==", "ne": "!=", "lt": "<", "lteq": "<=", "gt": ">", "gteq": ">="}
_CLOCK: Final = {
    "hour": "int(hour)",
    "minute": "int(hour * 60 + 0.001) % 60",
    "day": "day_of_month",
    "month": "month_of_year",
}
_TEXT_FILTERS: Final[dict[str, Callable[[str], Any]]] = {
    "string": str,
    "trim": str.strip,
    "lower": str.lower,
    "upper": str.upper,
}
_CONSTANT_FILTERS: Final[dict[str, Callable[[Any], Any]]] = {"length": len, "count": len, "list": list}
_CONSTANT_TESTS: Final = ("string", "number", "boolean", "true", "false", "mapping", "iterable", "sequence")
_AS_SECONDS: Final = ("timestamp", "total_seconds")
_TIMES: Final = ("now", "moment", "age")
_JINJA: Final = Environment(autoescape=False)  # noqa: S701  # nothing is rendered
_TEXT_METHODS: Final = ("split", "replace", "startswith", "endswith", "join", "strip", "lower", "upper", "title")
_TRUTHS: Final = {
    **dict.fromkeys(("true", "yes", "on", "enable", "1"), True),
    **dict.fromkeys(("false", "no", "off", "disable", "0"), False),
}
_WEEKDAYS: Final = {"now().weekday": Computed("0", "weekday"), "now().isoweekday": Computed("1", "weekday")}
"""With the number of Monday."""
PRESENT: Final = Computed(type="object")
"""An object such as ``trigger.to_state``. Only its existence can be tested."""
_NOW: Final = Computed(type="now")
_ABSTRACT: Final = ("object", "weekday", "now", "moment", "age", "trigger")
"""Types that a template may test, but not yield."""


@dataclass(frozen=True, slots=True)
class _StateOf:
    entity: str


def rendered(value: Any, scope: Scope) -> Any:
    """Translate the templates in a value, also inside lists and maps. Raises Unsupported."""
    if isinstance(value, dict):
        return {key: rendered(item, scope) for key, item in value.items()}
    if isinstance(value, list):
        return [rendered(item, scope) for item in value]
    if not is_template(value):
        require_readable(value)
        return value
    try:
        found = _Translator(scope).block(_parsed(value).body)
        if any(type_of(one) in _ABSTRACT for one in _leaves(found)):
            raise TooComplex
        if len(found.expression if isinstance(found, Computed) else str(found)) > MAX_TEXT:
            raise TooComplex
    except (TooComplex, TemplateSyntaxError, ExpressionError, RecursionError):
        raise Unsupported(f"the template does more than compare and calculate: {shown(value)}") from None
    return found


def constant(value: Any, scope: Scope) -> Any:
    """Like :func:`rendered`, where the result must be known now."""
    found = rendered(value, scope)
    if any(isinstance(item, Computed) for item in _leaves(found)):
        raise Unsupported(f"a computed value is not supported here: {shown(value)}")
    return found


def _leaves(value: Any) -> Iterator[Any]:
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _leaves(item)
    else:
        yield value


def template_test(template: Any, scope: Scope) -> str:
    """Translate the template of a condition or trigger."""
    found = rendered(template, scope)
    if not isinstance(found, Computed):
        return TRUE if str(found).strip().lower() == "true" else FALSE
    if found.type != "boolean":
        raise Unsupported(f"the template is not a comparison: {shown(template)}")
    return found.expression


def template_number(template: Any, entity: str, scope: Scope) -> str:
    """Translate a template that calculates a number from ``state``, the state object of `entity`."""
    found = rendered(template, replace(scope, variables={**scope.variables, "state": _StateOf(entity)}))
    if isinstance(found, Computed) and found.entity is not None:
        found = Computed(as_number(found.entity, scope.entities), "number")
    if not isinstance(found, Computed) or found.type != "number":
        raise Unsupported(f"the template is not a calculation: {shown(template)}")
    used = set(scope.entities.paths_in(found.expression).values())
    if any(path in used and not f"{one}.".startswith(f"{entity}.") for one, path in scope.entities.paths.items()):
        raise Unsupported(f"the template reads more than {entity}: {shown(template)}")
    return found.expression


def with_variables(variables: Any, scope: Scope) -> Scope:
    """Return the scope with these variables. One that cannot be translated matters only if it is used."""
    for name, given in mapping(variables).items():
        try:
            value = rendered(given, scope) if is_template(given) else constant(given, scope)
        except Unsupported as error:
            value = error
        scope = replace(scope, variables={**scope.variables, name: value})
    return scope


@lru_cache(1024)
def _parsed(text: str) -> nodes.Template:
    return _JINJA.parse(text)


class _Translator:
    def __init__(self, scope: Scope) -> None:
        self._entities: Final = scope.entities
        self._scope: Final = scope
        self._variables: Mapping[str, Any] = scope.variables

    def block(self, body: Sequence[nodes.Node]) -> Any:
        pieces = self._pieces(body)
        values = [piece for piece in pieces if not isinstance(piece, str) or piece.strip()]
        if len(values) == 1 and not isinstance(values[0], str):
            return values[0]
        text = self._joined(pieces)
        return replace(text, expression=text.expression.strip()) if isinstance(text, Computed) else text.strip()

    def _joined(self, pieces: Sequence[Any]) -> Any:
        if any(type_of(piece) in _ABSTRACT for piece in pieces):
            raise TooComplex
        texts = [piece if isinstance(piece, Computed) else self._text(piece) for piece in pieces]
        return (
            joined(texts, self._entities)
            if any(isinstance(one, Computed) for one in texts)
            else "".join(map(str, texts))
        )

    def _pieces(self, body: Sequence[nodes.Node]) -> list[Any]:
        pieces = []
        for node in body:
            if isinstance(node, nodes.Output):
                pieces += [self._or_empty(one) for one in node.nodes]
            elif isinstance(node, nodes.Assign) and isinstance(node.target, nodes.Name):
                self._variables = {**self._variables, node.target.name: self._value(node.node)}
            elif isinstance(node, nodes.If):
                pieces += self._if([node, *node.elif_], node.else_)
            else:
                raise TooComplex
        return pieces

    def _if(self, branches: Sequence[nodes.If], otherwise: Sequence[nodes.Node]) -> list[Any]:
        if not branches:
            return self._pieces(otherwise)
        test = self._decision(branches[0].test)
        if test in (TRUE, FALSE):
            return self._pieces(branches[0].body) if test == TRUE else self._if(branches[1:], otherwise)
        variables = self._variables
        sides = [self._pieces(branches[0].body), self._if(branches[1:], otherwise)]
        values = [[piece for piece in side if not isinstance(piece, str) or piece.strip()] for side in sides]
        if self._variables is not variables or any(len(side) != 1 for side in values):
            raise TooComplex
        return [self._choice(test, *(as_native(side[0]) for side in values))]

    def _decision(self, node: nodes.Node) -> str:
        """Return the test by which a template chooses. It is constant in a branch that assumes its result."""
        test = self._test(self._or_empty(node))
        if test in self._scope.assumed:
            return TRUE if self._scope.assumed[test] else FALSE
        if test not in (TRUE, FALSE):
            self._scope.choices.append(test)
        return test

    def _conditional(self, condition: nodes.Node, first: nodes.Node, second: nodes.Node | None = None) -> Any:
        test = self._decision(condition)
        return self._choice(
            test,
            None if test == FALSE else self._value(first),
            "" if test == TRUE or second is None else self._value(second),
        )

    def _choice(self, test: str, first: Any, second: Any) -> Any:
        if test in (TRUE, FALSE):
            return first if test == TRUE else second
        if type_of(first) != type_of(second) or type_of(first) not in ("boolean", "number", "text"):
            raise TooComplex
        if type_of(first) == "boolean":
            others = all_of([unless(test, self._entities), self._test(second)])
            return as_boolean(any_of([all_of([test, self._test(first)]), others]))
        return Computed(f"({as_operand(first)} if holds({test}) else {as_operand(second)})", type_of(first))

    def _value(self, node: nodes.Node) -> Any:
        found = self._maybe(node)
        if found is UNDEFINED or (isinstance(found, Computed) and len(found.expression) > MAX_CHARS):
            raise TooComplex
        return found

    def _or_empty(self, node: nodes.Node) -> Any:
        """A variable that was not given, such as an optional field of a script, is false and shows as nothing."""
        is_absent = isinstance(node, nodes.Name) and self._maybe(node) is UNDEFINED
        return "" if is_absent else self._value(node)

    def _maybe(self, node: nodes.Node) -> Any:
        if isinstance(node, nodes.Const | nodes.TemplateData):
            return node.value if isinstance(node, nodes.Const) else node.data
        if isinstance(node, nodes.List | nodes.Tuple):
            return [self._value(item) for item in node.items]
        if isinstance(node, nodes.Dict):
            return {self._text(self._value(pair.key)): self._value(pair.value) for pair in node.items}
        if isinstance(node, nodes.Name | nodes.Getattr):
            return self._named(_dotted(node))
        if isinstance(node, nodes.Getitem):
            return item_of(self._value(node.node), self._value(node.arg))
        if isinstance(node, nodes.Concat):
            return self._joined([self._value(one) for one in node.nodes])
        if isinstance(node, nodes.CondExpr):
            return self._conditional(node.test, node.expr1, node.expr2)
        if isinstance(node, nodes.Compare):
            sides = [self._value(node.expr), *(self._or_empty(one.expr) for one in node.ops)]
            links = zip(sides, (one.op for one in node.ops), sides[1:], strict=False)
            return as_boolean(all_of(self._test(self._compare(*link)) for link in links))
        if isinstance(node, nodes.Call | nodes.Filter):
            return self._call(node)
        if isinstance(node, nodes.Test) and node.name in ("defined", "none"):
            return self._has(node.name, self._maybe(node.node))
        if isinstance(node, nodes.Test) and node.name in _CONSTANT_TESTS:
            return _JINJA.call_test(node.name, self._constant(self._value(node.node)))
        return self._operation(node)

    def _has(self, test: str, value: Any) -> Any:
        """Translate ``is defined`` and ``is none``."""
        if not isinstance(value, Computed):
            return value is not UNDEFINED if test == "defined" else value is None
        if value.type == "field":
            if test == "none":
                raise TooComplex
            return as_boolean(f"known({value.expression})")
        if test == "none" and value.type == "trigger":
            return as_boolean(negated(value.expression))
        if test == "none" and value.entity is not None and value.is_attribute:
            return as_boolean(f"not holds({name_of(value.entity, self._entities)} != '')")
        return test == "defined"

    def _operation(self, node: nodes.Node) -> Any:
        if isinstance(node, nodes.And | nodes.Or):
            left = self._or_empty(node.left)
            if not isinstance(left, Computed):
                return self._value(node.right) if bool(left) == isinstance(node, nodes.And) else left
            sides = [left, self._value(node.right)]
            if any(type_of(side) != "boolean" for side in sides):
                raise TooComplex
            return as_boolean((all_of if isinstance(node, nodes.And) else any_of)(map(self._test, sides)))
        if isinstance(node, nodes.Not):
            return as_boolean(unless(self._test(self._value(node.node)), self._entities))
        if isinstance(node, nodes.BinExpr):
            left, right = self._value(node.left), self._value(node.right)
            if node.operator == "-" and left == _NOW and type_of(right) == "moment":
                return replace(right, type="age")
            if node.operator == "+" and "text" in (type_of(left), type_of(right)):
                return self._joined([left, right])
            if "number" in (type_of(left), type_of(right)) and node.operator != "*":  # text can be multiplied, too
                left, right = self._attribute_as_number(left), self._attribute_as_number(right)
            return calculated(f"({{}} {node.operator} {{}})", left, right)
        if isinstance(node, nodes.Neg):
            return calculated("(-{})", self._value(node.node))
        raise TooComplex

    def _named(self, name: str) -> Any:
        first, *rest = name.split(".")
        if isinstance(found := self._variables.get(name), Unsupported):
            raise found
        if isinstance(own := self._variables.get(first), _StateOf):
            return self._named(".".join(["states", own.entity, *rest]))
        if name in self._variables:
            return found
        if first == "now()" and ".".join(rest) in _CLOCK:
            return Computed(f"({_CLOCK[rest[0]]})", "number")
        if first == "states" and rest[2:] == ["state"]:
            return self._of_entity("states", ".".join(rest[:2]))
        if first == "states" and rest[2:] == ["last_changed"]:
            return self._last_change(".".join(rest[:2]))
        if rest[:-1] == ["to_state", "attributes"] and f"{first}.to_state" in self._variables:
            return self._of_entity("state_attr", self._variables["trigger.entity_id"], rest[2])
        if first == "states" and len(rest) == 4 and rest[2] == "attributes":
            return self._of_entity("state_attr", ".".join(rest[:2]), rest[3])
        parent, _, key = name.rpartition(".")
        if parent.startswith("trigger.event.data") and "trigger.event.data" in self._variables:
            return Computed(name.replace("trigger.event.data", "value", 1), "field")
        if isinstance(self._variables.get(parent), dict):
            return self._variables[parent].get(key, UNDEFINED)
        if rest or first in ("trigger", "this", "states", "wait", "repeat", "context", "pi", "e", "tau"):
            raise TooComplex
        return UNDEFINED

    def _last_change(self, entity: str) -> Computed:
        """A rule that the change itself triggers would still see the change before."""
        is_cause = self._variables.get("trigger.entity_id") == entity and not self._scope.lead_s
        if is_cause or entity.startswith(("cover.", "person.", "device_tracker.")):
            raise TooComplex
        return Computed(str(self._entities.path(entity_ids(entity)[0])), "moment")

    def _call(self, node: nodes.Call | nodes.Filter) -> Any:
        if isinstance(node, nodes.Call) and isinstance(node.node, nodes.Name) and node.node.name == "timedelta":
            return seconds({one.key: self._constant(self._value(one.value)) for one in node.kwargs} or None)
        method = node.node if isinstance(node, nodes.Call) and isinstance(node.node, nodes.Getattr) else None
        if method is not None and method.attr in _AS_SECONDS:
            return self._function("as_timestamp", [self._value(method.node)], has_default=False)
        if node.node is None or node.dyn_args or node.dyn_kwargs or any(one.key != "default" for one in node.kwargs):
            raise TooComplex
        given = [*node.args, *(one.value for one in node.kwargs)]
        if method is not None and method.attr in _TEXT_METHODS:
            return self._method(method.attr, self._value(method.node), *map(self._value, given))
        name = node.name if isinstance(node, nodes.Filter) else _dotted(node.node)
        operands = [node.node, *given] if isinstance(node, nodes.Filter) else given
        if name in _WEEKDAYS and not given:
            return _WEEKDAYS[name]
        if name == "now" and not given:
            return _NOW
        if name == "now().strftime" and len(given) == 1:
            return clock_text(self._text(self._value(given[0])))
        if name == "iif" and len(operands) == 3:
            return self._conditional(*operands)
        if name == "default" and isinstance(node, nodes.Filter) and len(given) in (1, 2):
            found, if_empty = self._maybe(node.node), len(given) == 2 and self._value(given[1])
            if isinstance(found, Computed) and (if_empty or found.type == "field"):
                raise TooComplex
            return self._value(given[0]) if found is UNDEFINED or (if_empty and not found) else found
        arguments = [self._value(one) for one in operands]
        return self._function(name, arguments, has_default=bool(node.kwargs))

    def _function(self, name: str, arguments: list[Any], *, has_default: bool) -> Any:
        if arguments and type_of(arguments[0]) in _TIMES and name in ("as_timestamp", "int", "float"):
            return arguments[0]
        if name == "timestamp_custom" and len(arguments) == 2 and arguments[0] == _NOW and not has_default:
            return clock_text(self._text(arguments[1]))
        if name == "state_attr" and arguments == [self._variables.get("this.entity_id"), "last_triggered"]:
            return self._named("this.attributes.last_triggered")
        if name in _CONSTANT_FILTERS and len(arguments) == 1 and isinstance(arguments[0], list | dict | str):
            return _CONSTANT_FILTERS[name](self._constant(arguments[0]))
        if arguments and name in ("states", "is_state", "state_attr", "is_state_attr", "has_value"):
            return self._of_entity(name, *arguments)
        if name in ("float", "int") and len(arguments) in (1, 2) and not (has_default and len(arguments) == 1):
            return self._number(name, *arguments)
        if name in _TEXT_FILTERS and len(arguments) == 1 and not isinstance(arguments[0], list | dict):
            return _TEXT_FILTERS[name](self._text(arguments[0]))
        if name == "replace" and arguments:
            return self._method(name, self._text(arguments[0]), *arguments[1:])
        if name == "bool" and arguments and type_of(arguments[0]) == "boolean":
            return arguments[0]
        if name == "bool" and arguments and self._text(arguments[0]).lower() in _TRUTHS:
            return _TRUTHS[self._text(arguments[0]).lower()]
        if name == "round" and arguments and isinstance(arguments[0], Computed) and arguments[0].entity is not None:
            arguments[0] = self._number("float", arguments[0])
        if name in ("min", "max") and len(arguments) == 1 and isinstance(arguments[0], list):
            arguments = arguments[0]
        if name in ("abs", "round", "min", "max") and arguments and not has_default:
            return calculated(f"{name}({', '.join('{}' for _ in arguments)})", *arguments)
        raise TooComplex

    def _method(self, name: str, text: Any, *arguments: Any) -> Any:
        """Call a method of constant text. The result is at most the product of their lengths."""
        if not isinstance(text, str) or (len(text) + 1) * len(self._text(list(arguments))) > 100 * MAX_TEXT:
            raise TooComplex
        try:
            return getattr(text, name)(*arguments)
        except (TypeError, ValueError):
            raise TooComplex from None

    def _of_entity(self, function: str, entity: Any, *more: Any) -> Any:
        if any(isinstance(one, Computed) for one in _leaves([entity, *more])) or len(entity_ids(entity)) != 1:
            raise TooComplex
        (entity,) = entity_ids(entity)
        has_attribute = function.endswith("_attr")
        if len(more) != has_attribute + function.startswith("is_"):
            raise TooComplex
        if has_attribute and more[0] == "friendly_name" and function == "state_attr":
            if isinstance(title := self._entities.title(entity), Unsupported):
                raise title
            return title
        if has_attribute:
            self._scope.extras.attributes.add(entity)
        (subject,) = subjects({"entity_id": entity, "attribute": more[0] if has_attribute else None})
        if function == "has_value":
            return as_boolean(f"known({name_of(subject, self._entities)})")
        if function.startswith("is_"):
            return self._compare(Computed(entity=subject), "in" if isinstance(more[-1], list) else "eq", more[-1])
        return Computed(entity=subject)

    def _number(self, function: str, value: Any, default: Any = None) -> Any:
        if isinstance(value, Computed) and (value.entity is not None or value.type == "previous"):
            entity = value.entity or value.expression
            if entity.startswith(("input_text.", "input_select.", "text.", "select.")) or words_of(entity):
                raise TooComplex
            text = as_number(entity, self._entities)
            if value.entity is None:
                text = self._entities.scaled(entity, "old", to_tree=False)
            elif default is not None:
                text = f"({text} if known({name_of(entity, self._entities)}) else {as_operand(default)})"
            value = Computed(text, "number")
        value = as_native(value)
        return value if function == "float" and type_of(value) == "number" else calculated("int({})", value)

    def _compare(self, left: Any, operator: str, right: Any) -> Any:
        if type_of(left) == "age" and isinstance(right, int | float) and operator in ("lt", "lteq", "gt", "gteq"):
            recent = self._scope.recent(left.expression, max(right - self._scope.lead_s, 1))
            return as_boolean(recent if operator.startswith("lt") else f"not {recent}")
        if operator in ("eq", "ne") and {type_of(left), type_of(right)} == {"previous", "state"}:
            if (left.entity or left.expression) != (right.entity or right.expression):
                raise TooComplex
            return operator == "ne"  # only a change triggers a rule
        if operator in ("in", "notin") and isinstance(right, dict | str) and not isinstance(left, Computed):
            return (self._text(left) in right) == (operator == "in")
        if type_of(left) == "weekday":
            days = enumerate(DAYS, int(left.expression))
            tests = {day: self._test(self._compare(index, operator, right)) for index, day in days}
            return as_boolean(any_of(all_of([f"day_of_week == {day!r}", test]) for day, test in tests.items()))
        if operator in ("eq", "ne") and isinstance(right, Computed) and right.entity is not None:
            left, right = right, left
        if operator in ("eq", "ne", "in", "notin") and not any(isinstance(one, Computed) for one in _leaves(right)):
            if isinstance(right, list) != operator.endswith("in"):
                raise TooComplex
            test = self._is_among(left, right if isinstance(right, list) else [right])
            return as_boolean(test if operator in ("eq", "in") else unless(test, self._entities))
        switches = [one.entity for one in (left, right) if isinstance(one, Computed) and one.entity]
        if operator in ("eq", "ne") and len(switches) == 2 and words_of(switches[0]) == words_of(switches[1]) != {}:
            same = any_of(
                all_of(is_in(one, word, self._entities) for one in switches) for word in words_of(switches[0]).values()
            )
            return as_boolean(same if operator == "eq" else unless(same, self._entities))
        if operator not in _SIGNS:
            raise TooComplex
        found = calculated(f"{{}} {_SIGNS[operator]} {{}}", *map(self._attribute_as_number, (left, right)))
        return as_boolean(found.expression) if isinstance(found, Computed) else found

    def _attribute_as_number(self, value: Any) -> Any:
        """Attributes have types, whereas a state is text."""
        if isinstance(value, Computed) and value.entity is not None and value.is_attribute:
            return Computed(as_number(value.entity, self._entities), "number")
        if isinstance(value, Computed) and value.type == "field":
            return Computed(value.expression, "number")
        return value

    def _is_among(self, value: Any, options: list[Any]) -> str:
        if not isinstance(value, Computed):
            return TRUE if value in options else FALSE
        if value.type == "previous" and all(isinstance(one, str) for one in options):
            return has_state("old", value.expression, [one for one in options if one not in UNKNOWN], self._entities)
        if value.type == "field":
            return any_of(f"holds({value.expression} == {as_operand(option)})" for option in options)
        if value.entity is None:
            return any_of(f"{as_operand(value)} == {as_operand(option)}" for option in options)
        if None in options or (value.entity.count(".") == 1 and not all(isinstance(one, str) for one in options)):
            raise TooComplex
        return is_in(value.entity, options, self._entities)

    def _test(self, value: Any) -> str:
        if not isinstance(value, Computed):
            return TRUE if value else FALSE
        if value.type not in ("boolean", "trigger"):
            raise TooComplex
        return value.expression

    def _text(self, value: Any) -> str:
        return str(self._constant(value))

    def _constant(self, value: Any) -> Any:
        if any(isinstance(one, Computed) for one in _leaves(value)) or len(str(value)) > MAX_TEXT:
            raise TooComplex
        return value


def _dotted(node: nodes.Node) -> str:
    if isinstance(node, nodes.Name):
        return node.name
    if isinstance(node, nodes.Getattr):
        return f"{_dotted(node.node)}.{node.attr}"
    if isinstance(node, nodes.Call) and not node.args:
        return f"{_dotted(node.node)}()"
    raise TooComplex
