// The parts of dynamic-security.json that Debian's Mosquitto 2.0 cannot confirm. features/compat/import/likeMosquitto.long.test.ts
// compares the others with it.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { pbkdf2Sync } from "node:crypto"
import { dynamicSecurityAuthenticator } from "../../../src/access/authenticators/dynamicSecurity/authenticator.ts"
import { PasswordChecks } from "../../../src/access/authentication/passwords/PasswordChecks.ts"
import { parseDynamicSecurity } from "../../../src/access/dynamicSecurity/parseDynamicSecurity.ts"
import { RoleSource } from "../../../src/access/dynamicSecurity/RoleRules.ts"
import { Authorization } from "../../../src/access/rules/Authorization.ts"
import { Permissions } from "../../../src/access/rules/Permissions.ts"
import type { RuleFile, Subject } from "../../../src/access/rules/Rule.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { atOnce } from "../../../src/base/otp/inSlices.ts"
import { rulesOf, subjectOf } from "../rules/asking.ts"

const parse = (file: unknown) => atOnce(parseDynamicSecurity("d.json", JSON.stringify(file)))
const allow = (acltype: string, topic: string) => ({ acltype, topic, allow: true })

/** The user "ann" has the role. */
const permissionsWith = (role: object, more: object = {}, who: Partial<Subject> = {}, later: Array<RuleFile> = []) => {
  const security = parse({
    clients: [{ username: "ann", roles: [{ rolename: "r" }] }],
    roles: [{ rolename: "r", ...role }],
    ...more
  })
  assert.deepStrictEqual(security.errors, [])
  const sources = [new RoleSource("d.json", security, later.length === 0), ...later]
  const authorization = new Authorization(sources, { noMatch: "allow", denyCovers: true })
  return new Permissions({ authorization }, subjectOf({ userName: "ann", ...who }), 0)
}

const mayPublish = (permissions: Permissions, ...topics: ReadonlyArray<string>) =>
  topics.map((topic) => permissions.publish(topic, 0, false).allowed)

describe("the roles of dynamic-security.json", () => {
  it("%u and %c stand for whole levels, and a name with a wildcard opens nothing", () => {
    const role = { acls: [allow("publishClientSend", "home/%u/%c"), allow("subscribePattern", "dev/%c/#")] }
    assert.deepStrictEqual(mayPublish(permissionsWith(role), "home/ann/c1", "home/bob/c1", "home/%u/%c"), [
      true,
      false,
      false
    ])
    assert.isTrue(permissionsWith(role).subscribe("dev/c1/+", 0).allowed)
    assert.isFalse(permissionsWith(role, {}, { clientId: "+" }).subscribe("dev/+/x", 0).allowed)
  })

  it("a role may forbid wildcards", () => {
    const permissions = permissionsWith({ allowwildcardsubs: false, acls: [allow("subscribePattern", "#")] })
    assert.deepStrictEqual(["a/b", "a/+"].map((filter) => permissions.subscribe(filter, 0).allowed), [true, false])
  })

  it("# covers $SYS only in a file of Mosquitto 2.0", () => {
    const role = { acls: [allow("subscribePattern", "#")] }
    assert.isTrue(permissionsWith(role).subscribe("$SYS/#", 0).allowed)
    assert.isFalse(permissionsWith(role, { changeIndex: 1 }).subscribe("$SYS/#", 0).allowed)
  })

  it("$queue is no way around a denial, and commands of mosquitto_ctrl reach nobody", () => {
    const acls = [{ acltype: "subscribePattern", topic: "secret/#" }, allow("publishClientSend", "$CONTROL/#")]
    const permissions = permissionsWith({ acls }, { defaultACLAccess: { subscribe: true } })
    assert.isFalse(permissions.subscribe("$queue/secret/a", 0).allowed)
    assert.deepStrictEqual(mayPublish(permissions, "$CONTROL/dynamic-security/v1"), [false])
  })

  it("only a later source can allow an unknown user or an undecided PUBLISH, and it cannot undo a denial", () => {
    const role = { acls: [{ acltype: "publishClientSend", topic: "a" }] }
    const later = [rulesOf("mosquitto", "pattern write #")]
    assert.deepStrictEqual(mayPublish(permissionsWith(role), "a", "b"), [false, false])
    assert.deepStrictEqual(mayPublish(permissionsWith(role, {}, { userName: "bob" }), "b"), [false])
    assert.deepStrictEqual(mayPublish(permissionsWith(role, {}, {}, later), "a", "b"), [false, true])
    assert.deepStrictEqual(mayPublish(permissionsWith(role, {}, { userName: "bob" }, later), "a"), [true])
  })
})

describe("the file dynamic-security.json", () => {
  it("names each error and each entry without effect, and quotes no hash", () => {
    const { errors, warnings } = parse({
      clients: [{ username: "a", disabled: "true" }, {
        username: "a",
        encoded_password: "hush",
        roles: [{ rolename: "x" }]
      }],
      roles: [{ rolename: "r", acls: [allow("subscribePattern", "a/#/b")] }]
    })
    assert.deepStrictEqual(errors, [
      `d.json: roles[0].acls[0].topic: "a/#/b" is not a topic filter`,
      "d.json: clients[0].disabled: expected true or false",
      `d.json: clients[1].username: "a" is in the list twice`
    ])
    assert.deepStrictEqual(warnings, [
      "clients[1]: no password fits, because the hash is damaged or unknown",
      `clients[1].roles[0]: there is no role "x"`
    ])
  })

  it.effect("has hashes as one text since Mosquitto 2.1, and a disabled user may not stay", () =>
    Effect.gen(function* () {
      const salt = Buffer.alloc(64, 7)
      const hash = `$7$5$${salt.toString("base64")}$${pbkdf2Sync("key", salt, 5, 64, "sha512").toString("base64")}`
      const { clients } = parse({
        clients: [{ username: "ann", encoded_password: hash }, {
          username: "bob",
          encoded_password: hash,
          disabled: true
        }]
      })
      const passwords = new PasswordChecks(defaultSettings.authentication, new Counters())
      const authenticator = dynamicSecurityAuthenticator("dynamic_security", clients, passwords)
      const who = { ...subjectOf(), address: "10.0.0.1", listener: "tcp", certificateSubject: undefined }
      const tags = []
      for (const [userName, key = ""] of [["ann", "key"], ["ann", "other"], ["bob", "key"], ["eve", "key"]]) {
        const result = authenticator.check({ ...who, userName, password: Buffer.from(key), protocolVersion: 5 })
        tags.push((Effect.isEffect(result) ? yield* result : result)._tag)
      }
      assert.deepStrictEqual(tags, ["Allow", "Deny", "Deny", "Ignore"])
      assert.deepStrictEqual(["ann", "bob"].map((userName) => authenticator.stillAllows?.({ ...who, userName })), [
        true,
        false
      ])
    }))
})
