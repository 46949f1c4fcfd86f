"""Writes payloads.json with the formats' libraries for Python, and their own reading of each payload.

    pip install protobuf grpcio-tools cbor2 msgpack && python make.py

Each row has the format, the payload in hex, and its value as JSON.
"""
import base64, datetime, decimal, json, math, os, random, sys, tempfile

import cbor2, grpc_tools, msgpack
from google.protobuf import json_format
from grpc_tools import protoc

here = os.path.dirname(os.path.abspath(__file__))
built = tempfile.mkdtemp()
included = os.path.join(os.path.dirname(grpc_tools.__file__), "_proto")
assert protoc.main(["", f"-I{here}", f"-I{included}", f"--python_out={built}", "common.proto", "reading.proto"]) == 0
sys.path.insert(0, built)
from reading_pb2 import Reading

random.seed(1)
edges = [0, 1, -1, 23, 24, 255, 65536, 2**31, 2**32, 2**53 - 1, 2**53 + 1, -(2**53) - 1, 2**63 - 1, -(2**63)]
texts = ["", "Kühlraum", "温度 🌡", "\ufeffa\0b", "\ufffd", "x" * 300]


def plain(value):
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, float) and not math.isfinite(value):
        return "nan" if value != value else "infinity" if value > 0 else "-infinity"
    if isinstance(value, list):
        return [plain(one) for one in value]
    if isinstance(value, dict):
        return {str(key): plain(one) for key, one in value.items()}
    return value


def anything(depth=0):
    kind = random.randrange(5, 7) if depth == 0 else random.randrange(7 if depth < 3 else 5)
    if kind == 5:
        return [anything(depth + 1) for _ in range(random.randrange(5))]
    if kind == 6:
        return {random.choice(["a", "temp", "ü", 1, -2, 2**60 + 1]): anything(depth + 1) for _ in range(4)}
    return random.choice([
        edges + [2**64 - 1],
        [0.1, -21.5, 1e-300, 1e300, 2.0**-20, math.inf, -math.inf, math.nan],
        texts[:5],
        [b"", b"abc", b"\xff\0"],
        [None, True, False],
    ][kind])


rows = []
add = lambda format, payload, value: rows.append([format, payload.hex(), json.dumps(value)])
for index in range(25):
    value = anything()
    add("cbor", cbor2.dumps(value, canonical=index % 2 == 0), plain(value))
    add("msgpack", msgpack.packb(value), plain(value))
for value in [2**64, -(2**100), 21.5, "x" * 300]:
    add("cbor", cbor2.dumps(value), value)
moment = datetime.datetime(2026, 3, 1, 12, 30, 15, 123456, datetime.timezone.utc)
add("cbor", cbor2.dumps(moment), "2026-03-01T12:30:15.123456Z")
add("cbor", cbor2.dumps(moment, datetime_as_timestamp=True), moment.timestamp())
rows.append(["cbor", cbor2.dumps(decimal.Decimal("0.12345678901234567890123")).hex(), "12345678901234567890123e-23"])
add("cbor", cbor2.dumps(cbor2.CBORTag(64, b"\1\2")), {"tag": 64, "value": "AQI="})
add("cbor", cbor2.dumps({"a": [1, 2]}, indefinite_containers=True), {"a": [1, 2]})
add("msgpack", msgpack.packb(msgpack.Timestamp(1772368215, 123456789)), "2026-03-01T12:30:15.123456789Z")
add("msgpack", msgpack.packb(msgpack.Timestamp(-1, 0)), "1969-12-31T23:59:59Z")
add("msgpack", msgpack.packb(msgpack.ExtType(5, b"\1\2")), {"type": 5, "value": "AQI="})
add("msgpack", msgpack.packb(21.5, use_single_float=True), 21.5)

for index in range(25):
    signed, unsigned = random.choice(edges), random.choice([one for one in edges if one >= 0] + [2**64 - 1])
    fields = dict(
        temp=random.choice([8.1, -0.3, 1e-7, 3e38]), exact_temp=random.uniform(-50, 50),
        i32=-(2**31), u32=2**32 - 1, s32=-7, f32=2**31, i64=signed, u64=unsigned, s64=signed, f64=unsigned, sf64=signed,
        is_on=True, note=random.choice(texts[:5]), raw=random.choice([b"abc", b"\xff\0"]), door=random.choice([1, 9]),
        battery=0, counts=random.sample(edges, 3), places=[{"name": "a", "within": {}}, {}], limits={"__proto__": 0.5},
        by_id={signed: "a"}, doors={unsigned: 0}, **random.choice([{"text": ""}, {"code": 0}]),
        at={"seconds": random.randrange(2**32), "nanos": random.choice([0, 5, 120_000_000, 999_999_000])},
        uptime=random.choice([{"seconds": 90, "nanos": 500_000_000}, {"seconds": -1, "nanos": -1}]),
        extra={"a": [1.5, None, "b", True, {}]}, total={"value": signed},
    )
    message = Reading(**{key: one for key, one in fields.items() if index > 0 and random.random() < 0.6})
    value = json_format.MessageToDict(message, always_print_fields_with_no_presence=True, preserving_proto_field_name=True)
    # ProtoJSON has texts for these numbers.
    value.update({key: int(value[key]) for key in ["i64", "u64", "s64", "f64", "sf64", "total"] if key in value})
    value["counts"] = [int(one) for one in value["counts"]]
    if "uptime" in value:
        value["uptime"] = float(value["uptime"][:-1])
    add("protobuf", message.SerializeToString(), value)

with open(os.path.join(here, "payloads.json"), "w") as file:
    file.write("[\n" + ",\n".join(json.dumps(row) for row in rows) + "\n]\n")
