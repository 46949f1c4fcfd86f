// The change that makes users or access rules take effect, and what the operator is told about it.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import { decodeSettings } from "../../src/app/settings/catalog.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { assignmentSource } from "../../src/config/SettingsSource.ts"
import { planForAccessRules, planForUsers } from "../../src/manage/activation/plans.ts"

const settingsWith = (values: Readonly<Record<string, unknown>>): Settings =>
  Result.getOrThrow(decodeSettings([
    assignmentSource(Object.entries(values).map(([key, value]) => ({ path: key.split("."), value, origin: "test" })))
  ]))

describe("the plan for users", () => {
  const plan = (values: Readonly<Record<string, unknown>>) =>
    planForUsers(settingsWith(values), { total: 1, names: ["ann"] }, "access.anonymous" in values)

  it("says who gets in with the default settings", () => {
    assert.deepStrictEqual(plan({}), {
      set: { "authentication.links": ["users", "anonymous"] },
      consequences: [
        `The user "ann" can log in with a password from every machine that reaches the listeners tcp and ws.`,
        "The same password lets a user publish and receive over the HTTP API.",
        "Clients without a user name are refused, also on the broker's machine. There, emqttd pub and sub need no password.",
        "Clients with another user name or a wrong password are refused.",
        "Passwords cross the network unencrypted on the listeners tcp and ws."
      ],
      forConnected: ["Connected clients whose user name nobody has checked are disconnected, and have to log in."]
    })
  })

  it("warns if everybody still gets in without a name", () => {
    assert.include(plan({ "access.anonymous": "anywhere" }).consequences.join(), "still get in from everywhere")
  })

  it("keeps the other authenticators, and the list of a listener", () => {
    const { consequences, set } = plan({ "authentication.links": "jwt", "listeners.ws.authentication": "anonymous" })
    assert.deepStrictEqual(set, { "authentication.links": ["users", "jwt"] })
    assert.match(consequences.join(), /still checked by jwt.*cannot log in on the listener ws/)
  })

  it("changes the lists of the listeners if none uses authentication.links", () => {
    const { set } = plan({ "authentication.links": "users", "listeners.tcp.authentication": "anonymous" })
    assert.deepStrictEqual(set, { "listeners.tcp.authentication": ["users", "anonymous"] })
  })

  it("is empty if an open listener asks the users", () => {
    assert.isEmpty(plan({ "authentication.links": "users" }).set)
    assert.isEmpty(plan({ "listeners.ws.authentication": "users" }).set)
    assert.isNotEmpty(plan({ "listeners.ws.authentication": "users", "listeners.ws.enabled": false }).set)
  })
})

describe("the plan for access rules", () => {
  const key = "authorization.sources"
  const plan = (sources: string, stored = new Map()) =>
    planForAccessRules(settingsWith({ [key]: sources }), { total: 1, stored })

  it("moves them before the default rules, which would decide everything", () => {
    assert.deepStrictEqual(plan("default, built_in").set, { [key]: [{ type: "built_in" }, { type: "default" }] })
    assert.isEmpty(plan("toml:rules.toml, built_in, default").set)
  })

  it("says that a rule which allows forbids nothing, and that unchecked names protect nothing", () => {
    assert.match(plan("default").consequences.join(), /as before\. To forbid that.*everybody who gives that name/)
  })

  it("repeats the path of a stored source as it was written", () => {
    const source = { type: "toml", path: "rules.toml" }
    const { set } = plan("toml:/data/files/rules.toml", new Map([[key, [source]]]))
    assert.deepStrictEqual(set, { [key]: [{ type: "built_in" }, source] })
  })
})
