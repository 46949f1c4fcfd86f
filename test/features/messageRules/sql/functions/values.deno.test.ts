// The results of the functions of rules, most of all where JavaScript's own functions would give another than EMQX.
import { assert, describe, it } from "@effect/vitest"
import { deflateRawSync, gunzipSync, gzipSync, inflateSync } from "node:zlib"
import { bytesOf } from "../../../../../src/features/messageRules/sql/Value.ts"
import { gives, valueOf } from "./evaluate.ts"

const hex = (digits: string): Buffer => Buffer.from(digits, "hex")

describe("numbers", () =>
  gives([
    ["round(-10.5)", -11],
    ["round(-1.005, 2)", -1.01],
    ["round(1e300, 20)", 1e300],
    ["ceil(-0.2)", 0],
    ["int(-0.25)", -1],
    ["int('-12.5e-1')", -2],
    ["int('12 kg')", null],
    ["sqrt(-4)", null],
    ["atanh(1)", null],
    ["mod(-7, 3)", -1],
    ["mod(7, 0)", null],
    ["fmod(-7.5, 2)", -1.5],
    ["float(1.45, 1)", 1.5],
    ["float2str(9.996, 2)", "10.0"],
    ["float2str(7.5, 0)", "8"],
    ["float2str(0.3, 21)", "0.299999999999999988898"],
    ["str(2 / 3)", "0.6666666667"],
    ["str(0.00000025)", "0.00000025"]
  ]))

describe("big integers", () => {
  const payload = `{"id": 9007199254740993, "text": "-9007199254740995"}`
  gives([
    ["abs(payload.text)", 9007199254740995n, payload],
    ["int(payload.text)", -9007199254740995n, payload],
    ["floor(payload.id)", 9007199254740993n, payload],
    [
      "[int(payload), ceil(payload), round(payload)]",
      [-9007199254740994n, -9007199254740993n, -9007199254740993n],
      "-9007199254740993.25"
    ],
    ["round(payload.id, 2)", 9007199254740993n, payload],
    ["round(payload.text, -1)", -9007199254741000n, payload],
    ["mod(payload.id, 10)", 3, payload],
    ["str(payload.id)", "9007199254740993", payload],
    ["concat('d', payload.id)", "d9007199254740993", payload],
    ["sprintf('~.16b', payload.id)", "20000000000001", payload],
    ["is_int(payload.id)", true, payload],
    ["contains(payload.id, [9007199254740992])", false, payload],
    ["bitand(payload.id, 3)", 1, payload],
    ["bitor(4294967296, 1)", 4294967297],
    ["bitxor(payload.id, 2)", 9007199254740995n, payload],
    ["bitnot(payload.id)", -9007199254740994n, payload],
    ["bitsl(3, 64)", 55340232221128654848n],
    ["bitsl(12, -2)", 3],
    ["bitsr(-5, 100000)", -1],
    ["bitand(1.5, 1)", null]
  ])
})

describe("missing values and the null of JSON", () => {
  const payload = `{"none": null, "empty": ""}`
  gives([
    ["[is_null(payload.absent), is_null(payload.none)]", [true, false], payload],
    ["[is_null_var(payload.absent), is_null_var(payload.none), is_not_null_var(0)]", [true, true, true], payload],
    ["[str(payload.absent), str(payload.none)]", ["undefined", "null"], payload],
    ["coalesce([payload.absent, payload.empty, 1])", "", payload],
    ["coalesce_ne(payload.empty, 1)", 1, payload],
    ["[map_get('absent', payload, 1), map_get('none', payload, 1)]", [1, null], payload],
    ["upper(payload.absent)", null, payload],
    ["upper([1])", null]
  ])
})

describe("texts", () =>
  gives([
    ["strlen(payload)", 5, "e\u0301🇨🇭👩‍🔧\r\n\u1112\u1161\u11ab"],
    ["strlen('नमस्ते')", 3],
    ["substr(payload, 1, 1)", "🇫🇷", "🇨🇭🇫🇷🇮🇹"],
    ["reverse(payload)", "😀e\u0301a", "ae\u0301😀"],
    ["pad('😀', 4, 'both', '-')", "-😀--"],
    ["pad('a', 3, 'leading', 'xy')", "xyxya"],
    ["pad('abc', -1)", "abc"],
    ["trim(payload)", "\u00a0a", "\u0085 \u00a0a\u2028\r\n"],
    ["lower('ΟΔΟΣ')", "οδοσ"],
    ["ascii('é')", 195],
    ["split('::a::b', '::', 'leading')", ["a::b"]],
    ["split('a.b.', '.', 'trailing_notrim')", ["a.b", ""]],
    ["split('xxxxxxxxxxxy-xxxxxxxxxy', 'xxxxxxxxxy', 'notrim')", ["xx", "-", ""]],
    ["find('abababababababc', 'ababababab', 'trailing')", "abababababc"],
    ["replace('aaa', 'aa', '$&', 'trailing')", "a$&"],
    ["tokens(payload, ',', 'nocrlf')", ["1", "2", "3"], "1,2\r\n3\n"],
    ["rm_prefix('dev-dev-1', 'dev-')", "dev-1"],
    ["concat(['t', 1.5, true])", "t1.5true"],
    ["join_to_string(payload)", `a, {"b":1}`, `["a", {"b": 1}]`],
    [String.raw`unescape('\\n\t\x1F600')`, "\\n\t😀"],
    ["unescape(payload)", null, String.raw`\xD800`]
  ]))

describe("sprintf", () =>
  gives([
    ["sprintf('~6s|~-6s|~2s', 'ab', 'ö', 'abc')", "    ab|ö    |ab"],
    ["sprintf('~8.2.0f ~.3e ~g', 3.14159, 99960.5, 0.25)", "00003.14 1.00e+5 0.250000"],
    ["sprintf('~.2B ~.16# ~.16x', -5, 255, 255, '0x')", "-101 16#FF 0xff"],
    ["sprintf('~2b', 100)", "**"],
    ["sprintf('~p ~w ~p', 'a\"', 'ab', [0.00001, true])", `<<"a\\"">> <<97,98>> [1.0e-5,true]`],
    ["sprintf('~*c~i~~~n', 3, 45, 'x')", "---~\n"],
    ["sprintf('~b', 'many')", null],
    ["sprintf(payload, 1)", null, "~b ~b"]
  ]))

describe("lists and maps", () => {
  const payload = `{"b": {"c": 1}, "a": "{\\"d\\": 2}", "b.c": 3}`
  gives([
    ["[map_get('b.c', payload), mget('b.c', payload), mget(['b', 'c'], payload)]", [1, 3, 1], payload],
    ["map_get('a.d', payload)", 2, payload],
    ["map_get('constructor', payload)", null, payload],
    ["map_keys(payload)", ["a", "b", "b.c"], payload],
    ["map_values(payload)", [2, 1], `{"z": 1, "y": 2}`],
    ["json_encode(map_put('x.y', 1, payload))", `{"w":0,"x":{"y":1}}`, `{"w": 0}`],
    ["json_encode(mput('__proto__', 1, map_new()))", `{"__proto__":1}`],
    ["[length(payload), first(payload), last(payload), nth(2, payload), nth(payload, 2)]", [3, 4, 6, 5, 5], "[4,5,6]"],
    ["sublist(3, 5, payload)", [6], "[4,5,6]"],
    ["contains('4', payload)", false, "[4,5,6]"],
    ["contains(payload.a, payload.b)", true, `{"a": {"x": 1, "y": 2}, "b": [{"y": 2, "x": 1}]}`],
    ["is_empty(payload)", true, "{ }"],
    ["[topic(2), topic(9)]", ["pump", null]]
  ])
})

describe("bytes", () => {
  const frame = hex("02ff2c80")
  gives([
    ["concat(payload, 'A')", hex("02ff2c8041"), frame],
    ["split(payload, ',')", [hex("02ff"), hex("80")], frame],
    ["substr(payload, 1, 2)", hex("ff2c"), frame],
    ["replace(payload, hexstr2bin('FF'), '')", hex("022c80"), frame],
    ["str(payload)", frame, frame],
    ["upper(payload)", null, frame],
    ["json_decode(payload)", null, frame],
    ["[bytesize(payload), bitsize(payload), ascii(payload)]", [4, 32, 2], frame],
    ["base64_encode(payload, 'urlsafe')", "Av8sgA==", frame],
    ["base64_decode('Av8s gA==')", frame],
    ["base64_decode('Av8sgA')", frame],
    ["[base64_decode('no base64!'), base64_decode('helloworld'), base64_decode('QQ=')]", [null, null, null]],
    ["hexstr2bin('0x2ff2C80', '0x')", frame],
    ["hexstr2bin('2G')", null],
    ["bin2hexstr(base64_decode('77u/QQ=='))", "EFBBBF41"],
    ["md5(hexstr2bin('FF'))", "00594fd4f42ba43fc1ca0427a0576295"],
    ["subbits(payload, 7, 4)", 11, frame],
    ["subbits(payload, 9, 12, 'integer', 'signed')", -14, frame],
    ["subbits(payload, 9, 12, 'integer', 'unsigned', 'little')", 0x2ff, frame],
    ["[subbits(payload, 25, 16), subbits(payload, 33, 8)]", [128, null], frame],
    ["subbits(hexstr2bin('FFFFFFFFFFFFFFFD'), 64)", 18446744073709551613n],
    ["subbits(hexstr2bin('0000AC41'), 1, 32, 'float', 'signed', 'little')", 21.5],
    ["subbits(hexstr2bin('C100'), 1, 16, 'float')", -2.5],
    ["subbits(hexstr2bin('7FC00000'), 1, 32, 'float')", null],
    ["bin2hexstr(subbits(payload, 9, 12, 'bits'))", "FF2", frame],
    ["bitsize(subbits(payload, 9, 11, 'bits'))", 11, frame],
    ["subbits(subbits(payload, 9, 12, 'bits'), 9, 4)", 2, frame],
    ["unzip(payload)", frame, deflateRawSync(frame)],
    ["json_decode(gunzip(payload)).t", 7, gzipSync(`{"t": 7}`)],
    ["length(gunzip(payload))", 500_000, gzipSync(JSON.stringify(Array(500_000).fill(1)))],
    ["gunzip(payload)", null, gzipSync("cut off").subarray(0, 20)],
    ["zip_uncompress(payload)", null, frame]
  ])

  it("compresses so that zlib reads it", () => {
    for (const data of [frame, Buffer.alloc(200_000, frame)]) {
      assert.isTrue(gunzipSync(bytesOf(valueOf("gzip(payload)", data))).equals(data))
      assert.isTrue(inflateSync(bytesOf(valueOf("zip_compress(payload)", data))).equals(data))
    }
  })
})
