"""Finds mistakes in a template. It is only parsed, since compiling it would compute its constants without limits."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from jinja2 import TemplateSyntaxError, nodes

from kvnode.data.text.spelling import did_you_mean

from .additions import environment

_ENVIRONMENT: Final = environment()
_IMPLICIT: Final = ("this", "now", "utcnow", "loop", "self")
_WITHOUT_BRACES: Final = re.compile(r"\{?\s*value(_json\b.*|\s*\|.*|\s*\})")


def template_mistake(source: str, variables: Collection[str] | None) -> str:
    """Say what is wrong with a template, or return an empty text. Without `variables`, any name passes."""
    try:
        tree = _ENVIRONMENT.parse(source)
        return _missing_braces(source) or _unknown_filter(tree) or _unknown_name(tree, variables)
    except TemplateSyntaxError as error:
        return f"the template is not valid: {str(error.message).rstrip('.')}"
    except (RecursionError, ValueError):
        return "the template is nested too deeply, or has too long a number"


def _missing_braces(source: str) -> str:
    if "{{" not in source and "{%" not in source and _WITHOUT_BRACES.fullmatch(source):
        return "this is plain text; put an expression between {{ and }}"
    return ""


def _unknown_filter(tree: nodes.Template) -> str:
    for node in tree.find_all(nodes.Filter):
        if node.name not in _ENVIRONMENT.filters:
            return f"there is no filter {node.name}{did_you_mean(node.name, _ENVIRONMENT.filters)}"
    return ""


def _unknown_name(tree: nodes.Template, variables: Collection[str] | None) -> str:
    if variables is None or tree.find(nodes.Macro):
        return ""
    names = list(tree.find_all(nodes.Name))
    known = {*variables, *_IMPLICIT, *_ENVIRONMENT.globals}
    known.update(name.name for name in names if name.ctx != "load")
    for guard in (*tree.find_all(nodes.Test), *tree.find_all(nodes.Filter)):
        if guard.name in ("defined", "undefined", "default", "d") and isinstance(guard.node, nodes.Name):
            known.add(guard.node.name)
    for name in names:
        if name.name not in known:
            return f"there is no name {name.name}; use {' or '.join(variables)}"
    return ""
