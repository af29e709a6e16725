"""What schemathesis has to know to ask the gateway by docs/using/openapi.yaml: see HTTPTests+OpenAPI.swift."""

import base64
import json

import schemathesis


@schemathesis.serializer("application/x-ndjson")
def write_lines(context, value):
    lines = value if isinstance(value, list) else [value]
    return "".join(json.dumps(line) + "\n" for line in lines).encode()


@schemathesis.deserializer("application/x-ndjson")
def read_lines(context, response):
    return [json.loads(line) for line in response.content.splitlines()]


def encoded(text):
    return base64.b64encode(text.encode("utf-8", "surrogatepass")).decode() if isinstance(text, str) else text


def encode_pairs(value, encoding):
    """Encodes the keys and values of everything in a body that has any."""
    if isinstance(value, list):
        return [encode_pairs(each, encoding) for each in value]
    if not isinstance(value, dict):
        return value
    own = value.get("encoding") or encoding
    return {name: encoded(each) if name in ("key", "value") and own == "base64" else encode_pairs(each, own)
            for name, each in value.items()}


@schemathesis.hook
def before_call(context, case, kwargs):
    """The file cannot say that strings are in base64 if another field asks for that."""
    query = case.query if isinstance(case.query, dict) else {}
    encoding = query.get("encoding")
    if isinstance(case.body, str) and encoding == "base64":
        case.body = encoded(case.body)
    else:
        case.body = encode_pairs(case.body, encoding)
    if encoding == "base64" and "key" in query:
        query["key"] = encoded(query["key"])
