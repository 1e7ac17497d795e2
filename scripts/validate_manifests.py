"""Validates Kubernetes manifests strictly: unknown kinds and fields are errors.

It uses the schemas of the package kubernetes-validate, whose own command only warns of unknown kinds. For the resources of
Prometheus' operator it uses their resource definitions. It also refuses a key that occurs twice, a null (a template left
something empty), an object that occurs twice in one file, and a file without objects.
"""

import functools
import json
import os
import pathlib
import re
from collections.abc import Iterable, Iterator
from typing import Any

import kubernetes_validate
import referencing
import yaml
from jsonschema import Draft202012Validator

SCHEMAS = pathlib.Path(kubernetes_validate.__file__).parent / "kubernetes-json-schema"

# Kinds that the charts use, with the Kubernetes version that introduced them. Only these may be skipped.
SINCE = {
    ("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy"): "1.30",
    ("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding"): "1.30",
}


class Loader(yaml.CSafeLoader):
    """Refuses a key that occurs twice, as Kubernetes does. SafeLoader would keep the last one."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        seen: set[Any] = set()
        for key, _ in node.value:
            if key.value in seen:
                raise yaml.constructor.ConstructorError(None, None, f"key {key.value!r} is there twice", key.start_mark)
            seen.add(key.value)
        return super().construct_mapping(node, deep)


@functools.cache
def definitions(folder: pathlib.Path) -> referencing.Registry:
    return referencing.Resource.from_contents(json.loads((folder / "_definitions.json").read_text())) @ referencing.Registry()


@functools.cache
def validator(version: str, api_version: str, kind: str) -> Draft202012Validator | None:
    """None if this version of Kubernetes does not have the kind."""
    folder = SCHEMAS / f"v{version}.0-local-strict"
    schema = custom_resources().get((api_version, kind)) or read_schema(folder, api_version, kind)
    return schema and Draft202012Validator(schema, registry=definitions(folder))


def read_schema(folder: pathlib.Path, api_version: str, kind: str) -> Any:
    # "rbac.authorization.k8s.io/v1" and Role: role-rbac-v1.json
    group = re.sub(r"^([^./]*)(?:[.][^/]*)?/", r"\1-", api_version)
    file = folder / f"{kind.lower()}-{group}.json"
    if not file.is_file():
        return None
    schema = json.loads(file.read_text())
    # File names have only the first part of the group, so the whole group is compared here: example.org/v1 must not
    # pass as example.com/v1.
    known = schema["properties"].get("apiVersion", {}).get("enum", [api_version])
    return schema if api_version in known else None


@functools.cache
def custom_resources() -> dict[tuple[str, str], Any]:
    """The schemas of custom resources by apiVersion and kind, changed so that they refuse unknown fields."""
    schemas = {}
    for file in pathlib.Path(os.environ["BELLWETHER_CRDS"]).glob("*.yaml"):
        spec = yaml.load(file.read_text(), Loader=Loader)["spec"]
        for version in spec["versions"]:
            schema = closed(version["schema"]["openAPIV3Schema"])
            # The definition leaves metadata open, because the API server checks it. Here its fields are checked, too.
            schema["properties"]["metadata"] = {
                "type": "object",
                "additionalProperties": False,
                "required": ["name"],
                "properties": {
                    "name": {"type": "string"},
                    "namespace": {"type": "string"},
                    "labels": {"type": "object", "additionalProperties": {"type": "string"}},
                    "annotations": {"type": "object", "additionalProperties": {"type": "string"}},
                },
            }
            schemas[f"{spec['group']}/{version['name']}", spec["names"]["kind"]] = schema
    return schemas


def closed(schema: Any) -> Any:
    if isinstance(schema, list):
        return [closed(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    schema = {key: closed(value) for key, value in schema.items()}
    if "properties" in schema and isinstance(schema.get("type"), str):
        schema.setdefault("additionalProperties", False)
    return schema


# Nulls on purpose. The API server sets this field for the update type RollingUpdate, and refuses it with OnDelete. A
# null removes it.
MEANT = {("spec", "updateStrategy", "rollingUpdate")}


def nulls(value: Any, path: tuple[str | int, ...] = ()) -> Iterator[tuple[str | int, ...]]:
    if value is None:
        if path not in MEANT:
            yield path
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from nulls(item, (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from nulls(item, (*path, index))


def dotted(path: Iterable[str | int]) -> str:
    return ".".join(str(part) for part in path) or "(top)"


def findings_in(document: Any, version: str, skip_newer: bool) -> Iterator[str]:
    api_version, kind = document["apiVersion"], document["kind"]
    yield from (f"{dotted(path)}: null" for path in nulls(document))
    if known := validator(version, api_version, kind):
        yield from (f"{dotted(error.absolute_path)}: {error.message}" for error in known.iter_errors(document))
    elif not (skip_newer and version < SINCE.get((api_version, kind), "")):
        yield f"Kubernetes {version} has no {kind} in {api_version}"


def validate(version: str, files: list[pathlib.Path], skip_newer: bool = False) -> Iterator[str]:
    """skip_newer skips kinds that the version does not have yet, for manifests that are the same for all versions."""
    if not files:
        yield "there is nothing to validate"
    for file in files:
        try:
            documents = [item for item in yaml.load_all(file.read_text(), Loader=Loader) if item is not None]
        except yaml.YAMLError as error:
            yield f"{file}: {error}"
            continue
        if not documents:
            yield f"{file}: holds no object"
        seen = set()
        for document in documents:
            if not isinstance(document, dict) or not {"apiVersion", "kind", "metadata"} <= document.keys():
                yield f"{file}: not a Kubernetes object: {str(document)[:80]}"
                continue
            metadata = document["metadata"] or {}
            name = f"{document['kind']}/{metadata.get('name')}"
            if not metadata.get("name"):
                yield f"{file}: a {document['kind']} without a name"
            if (key := (document["apiVersion"], metadata.get("namespace"), name)) in seen:
                yield f"{file}: {name} is there twice"
            seen.add(key)
            yield from (f"{file}: {name}: {finding}" for finding in findings_in(document, version, skip_newer))
