// Every text file that the broker reads, saved in the ways in which people, Windows and old programs save them.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { clientIdsParser } from "../../src/access/authenticators/clientIdFile/authenticator.ts"
import { passwordFileParser } from "../../src/access/authenticators/passwordFileParser.ts"
import { readLineFile } from "../../src/access/authenticators/readLineFile.ts"
import { readText } from "../../src/access/readText.ts"
import { type RuleTextType } from "../../src/access/rules/loadRules.ts"
import { makeRulesReaderAlone } from "../../src/access/rules/makeRulesReader.ts"
import { defaultSettings, loadSettings } from "../../src/app/settings/catalog.ts"
import { decodePem } from "../../src/base/platform/decodePem.ts"
import { decodeText } from "../../src/base/platform/decodeText.ts"
import { parseRules } from "../support/parseAccessFiles.ts"

let directory = ""
beforeAll(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-text-"))
})
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

const utf16 = (text: string, bigEndian = false): Buffer => {
  const bytes = Buffer.from(`\uFEFF${text}`, "utf16le")
  return bigEndian ? bytes.swap16() : bytes
}

/** Texts of Western Europe, whose characters have the same numbers in Unicode. */
const windows1252 = (text: string): Buffer => Buffer.from(text, "latin1")

const saved: ReadonlyArray<readonly [how: string, save: (text: string) => Buffer]> = [
  ["UTF-8 with a byte-order mark", (text) => Buffer.from(`\uFEFF${text}`)],
  ["UTF-16, little endian", (text) => utf16(text)],
  ["UTF-16, big endian", (text) => utf16(text, true)],
  ["Windows line ends", (text) => Buffer.from(text.replaceAll("\n", "\r\n"))],
  ["the old Mac's line ends", (text) => Buffer.from(text.replaceAll("\n", "\r"))],
  ["UTF-16 with Windows line ends", (text) => utf16(text.replaceAll("\n", "\r\n"))]
]

const rules = (type: RuleTextType) => (file: string) =>
  Effect.map(readText("authorization.sources", file), (text = "") => parseRules(type, file, text))

const hash = `$7$1000$${Buffer.alloc(12, 1).toString("base64")}$${Buffer.alloc(64, 2).toString("base64")}`

/** With "ü" or "ä" in the line given. */
const formats = [
  [
    "a.toml",
    `# Broker\n[listeners.tcp]\nport = 1884\nmountpoint = "gerät/"\n`,
    4,
    (file) => Effect.map(loadSettings({ file, environment: {} }), ({ settings }) => settings)
  ],
  [
    "a.yaml",
    `listeners:\n  tcp:\n    port: 1884\n    mountpoint: gerät/\n`,
    4,
    (file) => Effect.map(loadSettings({ file, environment: {} }), ({ settings }) => settings)
  ],
  ["acl.config", `%% Rules\n{deny, {client, "küche-1"}, pubsub, ["home/#"]}.\n{allow, all}.\n`, 2, rules("acl_config")],
  ["acl", `# Rules\nuser jürgen\ntopic write home/#\n\npattern read dev/%c/#\n`, 2, rules("mosquitto")],
  ["rules.toml", `[[rules]]\neffect = "deny"\nclient = "küche-1"\n\n[[rules]]\neffect = "allow"\n`, 3, rules("toml")],
  [
    "passwords",
    `# Users\njürgen:${hash}\nann:${hash}:superuser\n`,
    2,
    (file) => readLineFile("x", file, passwordFileParser())
  ],
  ["clients", `# Clients\nküche-1 10.0.0.0/8\nother\n`, 2, (file) => readLineFile("x", file, clientIdsParser())]
] as const

const inDirectory = <A>(name: string, bytes: Uint8Array, read: (file: string) => A): A => {
  const file = path.join(directory, name)
  fs.writeFileSync(file, bytes)
  return read(file)
}

describe.each(formats)("%s", (name, text, line, read) => {
  const result = (bytes: Uint8Array) =>
    Effect.provide(Effect.result(inDirectory(name, bytes, read)), NodeFileSystem.layer)

  it.effect.each(saved)("means the same in %s", ([, save]) =>
    Effect.gen(function* () {
      const plain = yield* result(Buffer.from(text))
      assert.isTrue(Result.isSuccess(plain), String(plain))
      assert.deepStrictEqual(yield* result(save(text)), plain)
    }))

  it.effect("is refused in Windows-1252, with the line", () =>
    Effect.gen(function* () {
      const refused = String(JSON.stringify(yield* result(windows1252(text))))
      assert.include(refused, `${name}:${line}: not in UTF-8. The file may be in Windows-1252`)
    }))
})

describe("a deny rule in Windows-1252", () => {
  it.effect("is reported as an error and does not disappear", () =>
    Effect.gen(function* () {
      const file = path.join(directory, "acl.config")
      fs.writeFileSync(file, windows1252(`{deny, {client, "küche-1"}, pubsub, ["home/#"]}.\n{allow, all}.\n`))
      const authorization = { ...defaultSettings.authorization, sources: [{ type: "acl_config", path: file }] }
      const readRules = yield* makeRulesReaderAlone
      const { errors } = yield* Effect.flip(readRules({ ...defaultSettings, authorization }))
      assert.deepStrictEqual(errors, [
        `${file}:1: not in UTF-8. The file may be in Windows-1252 (ANSI) or another code page. Save it as UTF-8. (authorization.sources)`
      ])
    }))
})

describe("a file that is not text in UTF-8 is named", () => {
  const ascii = "a = 1\nb = 2\n"
  it.each([
    ["UTF-16 without a byte-order mark", Buffer.from(ascii, "utf16le"), 1, /UTF-16 without a byte-order mark/],
    ["the same, big endian", Buffer.from(ascii, "utf16le").swap16(), 1, /UTF-16 without a byte-order mark/],
    ["the same, with an umlaut", Buffer.from("# Küche\n", "utf16le"), 1, /UTF-16 without a byte-order mark/],
    ["half a UTF-16 character", utf16(ascii).subarray(0, -1), 2, /not in UTF-8/],
    ["half a pair in UTF-16", utf16("a\uD800b"), 1, /not in UTF-8/],
    ["UTF-32", Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 1, /NUL character/],
    ["a NUL", Buffer.from("a = 1\nb\0 = 2"), 2, /NUL character/],
    ["Windows-1251", Buffer.from([0x23, 0x0d, 0x0a, 0xca, 0xf3, 0xf5, 0xed, 0xff]), 2, /another code page/],
    ["DOS", Buffer.from([0x6b, 0x81, 0x63, 0x68, 0x65]), 1, /another code page/],
    ["an office document", Buffer.from("PK\x03\x04\x14\x00"), 1, /not text/],
    ["RTF", Buffer.from("{\\rtf1 a = 1}"), 1, /RTF/]
  ])("%s", (_, bytes, line, message) => {
    const error = Result.getOrThrow(Result.flip(decodeText(bytes)))
    assert.strictEqual(error.line, line)
    assert.match(error.message, message)
  })
})

it("keeps a U+FFFD that a file in UTF-8 really contains", () =>
  assert.strictEqual(Result.getOrThrow(decodeText(Buffer.from("# K\ufffdche\n"))), "# K\ufffdche\n"))

describe("a certificate", () => {
  const block = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"

  it.each(saved)("is read in %s", (_, save) => assert.strictEqual(Result.getOrThrow(decodePem(save(block))), block))

  it("may have a comment in any encoding, and is refused if its DER is cut", () => {
    assert.include(Result.getOrThrow(decodePem(windows1252(`Müller\n${block}`))), block)
    assert.match(Result.getOrThrow(Result.flip(decodePem(Buffer.from([0x30, 0x82, 1, 2])))).message, /DER, but cut/)
  })
})
