"""Checks answers against schema/http.yaml. Every answer that a test gets passes through here."""

from __future__ import annotations

from functools import cache
from typing import Any

import yaml
from jsonschema import Draft202012Validator

from kvnode.data.schemas import schema_file


@cache
def document() -> Any:
    """The description, made strict: a field that it does not name is an error."""
    found = yaml.safe_load(schema_file("http.yaml").read_text())
    for schema in found["components"]["schemas"].values():
        if "properties" in schema:
            schema.setdefault("additionalProperties", False)
    return found


def validate(data: Any, reference: str) -> None:
    _check(data, {"$ref": reference})


def _check(data: Any, schema: dict[str, Any]) -> None:
    Draft202012Validator(schema | {"components": document()["components"]}).validate(data)


def check_answer(method: str, call: str, status: int, media_type: str, data: Any) -> None:
    name, slash, _ = call.partition("?")[0].partition("/")
    shared = document()["components"]["responses"]
    if status >= 400:
        response = shared["Problem"]
    else:
        response = document()["paths"][f"/{name}{slash and '/{path}'}"][method.lower()]["responses"][str(status)]
        response = shared[response["$ref"].rpartition("/")[2]] if "$ref" in response else response
    _check(data, response["content"][media_type]["schema"])
