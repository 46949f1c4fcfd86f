// Our parsers take about eight times as long for eight times the input, whatever it contains. A quadratic parser would
// take 64 times as long.
import { describe, it } from "@effect/vitest"
import { parseCommandTemplate } from "../../../src/access/authenticators/redis/authenticator.ts"
import { parseSqlTemplate } from "../../../src/access/backends/parseSqlTemplate.ts"
import { cutTemplate } from "../../../src/access/backends/placeholders.ts"
import { placeholdersOfConnect, RequestTemplate } from "../../../src/access/authenticators/http/RequestTemplate.ts"
import { NamePattern } from "../../../src/access/rules/NamePattern.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import { assertCostBelow } from "../../support/cost.ts"
import { parseRules } from "../../support/parseAccessFiles.ts"

const request = (url: string, params = "", headers: ReadonlyArray<string> = []) =>
  RequestTemplate.parse({ url: `http://127.0.0.1/${url}`, method: "get", params }, headers, placeholdersOfConnect)

/** Each text is repeated: what is right, and what goes on, is never closed or has to be skipped. */
const parsers: ReadonlyArray<
  readonly [name: string, parse: (text: string) => unknown, repeated: ReadonlyArray<string>]
> = [
  [
    "acl.config",
    (text) => parseRules("acl_config", "f", text),
    [
      `{allow, {user, "a"}, publish, ["a/%c", {eq, "b/#"}]}.\n`,
      `{allow, all, publish, ["a}.\n`,
      `{allow, 'a\n`,
      "{a,",
      "[",
      `"a" `,
      `\\"`,
      "<<",
      "{a}. ",
      "% c\n"
    ]
  ],
  ["Mosquitto's acl_file", (text) => parseRules("mosquitto", "f", text), [
    "user a b\ntopic read a/+/#\npattern deny %c/%u\n",
    "topic ",
    "user",
    "/#\n"
  ]],
  [
    "TOML rules",
    (text) => parseRules("toml", "f", text),
    [
      `[[rules]]\neffect = "allow"\nuser = ["a", "b"]\ntopics = ["a/%c", { eq = "b/#" }]\n`,
      "[[rules]]\n",
      "[[rules]]",
      `a = """\n`,
      "[[rules]]\na = '''\n",
      "x = [",
      "# c\n"
    ]
  ],
  ["SQL for PostgreSQL", (text) => parseSqlTemplate(text, "postgres"), [
    "a = '%u' or ",
    "'a' ",
    "E'a' ",
    "'a",
    `"a" `,
    "$a$ ",
    "$a",
    "/* */",
    "/*",
    "%u,",
    "%%"
  ]],
  ["SQL for MySQL", (text) => parseSqlTemplate(text, "mysql"), ["a = '%u' or ", `"a\\`, "`a` ", "# a\n", "%u,", "%%"]],
  ["Redis commands", parseCommandTemplate, ["a:%u ", "%u", " ", "%%", "%"]],
  ["names of LDAP entries", cutTemplate, ["(uid=%u)", "%%", "%"]],
  ["URLs", (text) => request(text), ["a/%u/", "%20", "a=%u&", "%%"]],
  ["parameters", (text) => request("", text), ["a=%u,", "a=", ",", " "]],
  ["headers", (text) => request("", "", [`x: ${text}`]), ["%u ", " ", "a:", "%%"]]
]

describe("twice the input costs about twice the steps", () => {
  it.each(parsers)("%s", (_, parse, repeated) => {
    for (const text of repeated) {
      const [small, large] = [text.repeat(250), text.repeat(2_000)]
      assertCostBelow(32, () => parse(small), () => parse(large), { what: JSON.stringify(text) })
    }
  })

  it("regular expressions: with the length of the name", () => {
    for (const source of ["(a*)*b", "(a|a)*c", "(a?){30}a{30}", ".*a.*a.*a"]) {
      const pattern = NamePattern.parse(source)
      if (pattern instanceof InputError) throw new Error(pattern.reason)
      const match = (length: number) => () => pattern.matches("a".repeat(length))
      assertCostBelow(32, match(100), match(800), { what: source })
    }
  })
})
