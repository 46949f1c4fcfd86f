// Every source of access rules reads both spellings of a placeholder, and refuses an unknown one.
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { rowsOfHash, rulesOfRows } from "../../../src/access/backends/rulesOfRows.ts"
import { nobodyKnown, type RuleFile } from "../../../src/access/rules/Rule.ts"
import { keptRuleOf } from "../../../src/access/rules/RuleDatabase.ts"
import { rulesFromJson } from "../../../src/access/rules/rulesFromJson.ts"
import { substitute } from "../../../src/access/rules/substitute.ts"
import { settingsWarnings } from "../../../src/config/settingsWarnings.ts"
import { InputError } from "../../../src/base/std/InputError.ts"
import { decodeToml } from "../../broker/publish/rewriteBroker.ts"
import { parseRules } from "../../support/parseAccessFiles.ts"

const ofFile = (...args: Parameters<typeof parseRules>): RuleFile | InputError => {
  const { errors: [error], rules } = parseRules(...args)
  return error === undefined ? rules : new InputError(error.message)
}

const sources: Record<string, (topic: string) => RuleFile | InputError> = {
  "acl.config": (topic) => ofFile("acl_config", "f", `{deny, all, pubsub, ["${topic}"]}.`),
  "TOML": (topic) => ofFile("toml", "f", `[[rules]]\neffect = "deny"\ntopics = ["${topic}"]`),
  "a pattern of Mosquitto": (topic) => ofFile("mosquitto", "f", `pattern deny ${topic}`),
  "the lists of a token": (topic) => rulesFromJson("f", { publish: [topic] }),
  "the rules of a token": (topic) => rulesFromJson("f", [{ permission: "deny", topic }]),
  "SQL": (topic) => rulesOfRows("f", [{ allow: 0, access: 3, topic }]),
  "Redis": (topic) => rulesOfRows("f", rowsOfHash([[topic, "3"]]))
}

const ann = { ...nobodyKnown("pump"), userName: "ann" }

describe.each(Object.entries(sources))("%s", (_, read) => {
  const forAnn = (topic: string): string | null => {
    const file = read(topic)
    return file instanceof InputError ? file.reason : substitute(file.rules[0]!.topics![0]!, ann, true)
  }

  it("reads both spellings", () => {
    assert.strictEqual(forAnn("a/%u/%c/#"), "a/ann/pump/#")
    assert.strictEqual(forAnn("${username}/${clientid}/#"), "ann/pump/#")
    assert.strictEqual(forAnn("%u/dev-${clientid}/100%/%2F"), "ann/dev-pump/100%/%2F")
  })

  it.each(["${user}", "${client_attrs.group}", "${host}", "${}", "%C"])("refuses the placeholder %j", (unknown) => {
    assert.include(forAnn(`a/${unknown}/#`), `${unknown} is not a placeholder here`)
  })
})

it("a short form that is plain text does not become a name through a long form beside it", () => {
  assert.instanceOf(sources["acl.config"]!("50%up/dev-${clientid}"), InputError)
})

it("a stored rule with an unknown placeholder stays in force", () => {
  const record = Buffer.from(JSON.stringify({ number: 1, rule: { effect: "deny", topics: ["${zone}/#", "secret"] } }))
  const { topics = [] } = keptRuleOf("0000000001048576", record)?.rule ?? {}
  assert.deepStrictEqual(topics.map(({ filter }) => filter), ["${zone}/#", "secret"])
})

it("a placeholder in a topic that belongs to no client gives a warning", () => {
  const toml = '[connection]\nresponse_information = "reply/${clientid}"\n[streams.all]\nfilters = ["a/%u/#"]'
  assert.deepStrictEqual(settingsWarnings(Result.getOrThrow(decodeToml(toml))), [
    "connection.response_information takes no placeholders, so ${clientid} is plain text",
    "streams.all.filters takes no placeholders, so %u is plain text"
  ])
})
