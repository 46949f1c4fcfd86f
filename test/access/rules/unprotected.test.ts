// Sources of access rules that would protect less than the settings say are refused, or take effect.
import { afterEach, assert, beforeEach, describe, expect, it } from "@effect/vitest"
import { Effect } from "effect"
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { denyAll } from "../../../src/access/rules/ruleFileErrors.ts"
import { patch } from "../../manage/config/calls.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"

let folder: string
let node: InnerBroker
const start = async (toml: string) => void (node = await startInnerBroker(fromToml(toml)))

const write = (text: string): string => {
  writeFileSync(join(folder, "rules"), text)
  return join(folder, "rules")
}
const source = (type: string, text: string) =>
  `authorization.sources = [{ type = "${type}", path = '${write(text)}' }]\n`

const mayPublish = async (topic: string): Promise<boolean> => {
  const client = await node.connect(5)
  client.send({ cmd: "publish", topic, payload: "x", qos: 1, messageId: 1, dup: false, retain: false })
  return (await client.receive("puback")).reasonCode !== 0x87
}

beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), "emqttd-rules-"))))
afterEach(async () => {
  await node?.stop()
  rmSync(folder, { recursive: true, force: true })
})

describe(`authorization.no_match = "deny"`, () => {
  it("takes effect behind the default access rules", async () => {
    await start("")
    assert.isTrue(await mayPublish("$other/a"))
    assert.strictEqual((await patch(node, { set: { "authorization.no_match": "deny" } })).status, 200)
    assert.isFalse(await mayPublish("$other/a"))
  })

  it.each([
    ["acl_config", `{deny, all, publish, ["a"]}.\n{allow, all}.`],
    ["toml", `\n[[rules]]\neffect = "allow"`]
  ])("is refused behind a file of the type %s that allows everything", async (type, text) => {
    await start(source(type, text))
    const { body, status } = await patch(node, { set: { "authorization.no_match": "deny" } })
    assert.strictEqual(status, 400)
    assert.include(body.message, "rules:2: this access rule allows everything")
  })
})

it("a source behind the default access rules is asked", async () => {
  await start(`authorization.sources = [{ type = "default" }, { type = "inline", rules = ["{deny, all}."] }]`)
  assert.isFalse(await mayPublish("$other/a"))
})

describe("a file without access rules", () => {
  it.each([
    ["acl_config", denyAll.acl_config, ["% none\n"]],
    ["toml", denyAll.toml, ["# none\n", "rules = []"]],
    ["mosquitto", denyAll.mosquitto, ["# none\n", "user ann\n"]],
    ["dynamic_security", "{}", []]
  ])("of the type %s fails a reload and a start", async (type, rules, others) => {
    await start(source(type, rules))
    assert.isFalse(await mayPublish("a"))
    for (const text of ["", " \r\n\n", "\ufeff", ...others]) {
      const toml = source(type, text)
      const { errors } = await Effect.runPromise(Effect.flip(node.broker.reloadRules()))
      assert.match(errors.join(), /rules(?:: there is no access rule|:\d: this is not JSON)/)
      assert.isFalse(await mayPublish("a"))
      await expect(startInnerBroker(fromToml(toml))).rejects.toThrow(errors[0])
    }
  })

  it("is refused as an empty inline source", () =>
    expect(start(`authorization.sources = [{ type = "inline", rules = [] }]`)).rejects.toThrow(
      "there is no access rule"
    ))
})

it("a denial of the dynamic security with an unknown type is refused", async () => {
  const withAcl = (allow: boolean) =>
    source(
      "dynamic_security",
      JSON.stringify({ roles: [{ rolename: "a", acls: [{ acltype: "publish", topic: "a", allow }] }] })
    )
  await expect(start(withAcl(false))).rejects.toThrow(`there is no acltype "publish", so this denial has no effect`)
  await start(withAcl(true))
})

it(
  "an insecure set-up is a warning until a reload finds it corrected",
  async () => {
    const file = write("")
    chmodSync(file, 0o644)
    await start(`authentication.links = ["password_file"]\nauth_password_file.path = '${file}'`)
    const afterReload = async () => {
      await Effect.runPromise(node.broker.reload(node.broker.currentSettings))
      return node.broker.services.log.alerts.active.map(({ kind }) => `${kind.severity} ${kind.name}`)
    }
    assert.include(await afterReload(), "warning insecure_setup")
    chmodSync(file, 0o600)
    assert.notInclude(await afterReload(), "warning insecure_setup")
  }
)
