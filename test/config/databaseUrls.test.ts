// What the URL of a database means. No test here opens a connection.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import * as path from "node:path"
import { decodeSettings, defaultSettings } from "../../src/app/settings/catalog.ts"
import { databaseErrors, databaseFiles, databasesIn, databaseWarnings } from "../../src/config/database/databasesIn.ts"
import { formatError } from "../../src/config/decodeSettings.ts"
import { changeErrors } from "../../src/config/guard/changeErrors.ts"
import { filesFolder } from "../../src/config/guard/filesFolder.ts"
import { withoutSources } from "../../src/config/loadSettings.ts"
import { assignmentSource } from "../../src/config/SettingsSource.ts"
import { withStored } from "../../src/config/stored/withStored.ts"
import { confined, confinedSettings, type Values } from "../support/confinedSettings.ts"

const decoded = (values: Values) =>
  decodeSettings([
    assignmentSource(Object.entries(values).map(([key, value]) => ({ path: key.split("."), value, origin: "" })))
  ])
const errorOf = (values: Values) =>
  Result.match(decoded(values), { onSuccess: () => "", onFailure: (all) => all.map(formatError).join("\n") })
const warningsOf = (values: Values) => databaseWarnings(Result.getOrThrow(decoded(values)))
const databaseIn = (values: Values) => databasesIn(Result.getOrThrow(decoded(values)))[0]
const sink = (type: string, url: string) => ({ "sinks.s.type": type, "sinks.s.url": url })
const store = (url: string) => ({ "store.engine": "postgres", "store.url": url })

describe.each([
  ["store.url", "postgres://u:sesame@h/d", { "store.engine": "postgres" }],
  ...["postgres", "mysql", "redis", "ldap"].map((kind) => [`auth_${kind}.url`, `${kind}://h/0`, {}] as const),
  ...["postgres", "mysql", "redis"].map((kind) => ["sinks.s.url", `${kind}://h/0`, { "sinks.s.type": kind }] as const),
  ["sinks.s.url", "https://h/write", { "sinks.s.type": "influx" }]
])("%s = %s", (key, url, others) => {
  const withEnd = (end: string) => ({ ...others, [key]: url + end })

  it("honours a request for TLS", () => {
    for (const end of ["?ssl=true", "?sslmode=require", "?ssl-mode=VERIFY_IDENTITY", "?tls=1&sslmode=disable"]) {
      assert.include(databaseIn(withEnd(end))?.tls, { use: "require", verify: "full" }, end)
    }
  })

  it("refuses other protections and misspellings, without a secret in the error", () => {
    const ends = "?sslmod=verify-full ?slmode=x ?sslmode=sesame ?channel_binding=require ?chanel_binding=x " +
      "?gssencmode=require ?sslcrl=x ?sslpassword=sesame ?require_auth=sesame ?sslcert=x &sslmode=require " +
      "?a=b?ssl=true #ssl=true ????!StartTLS ?password=a&sesame_ssl"
    for (const end of ends.split(" ")) {
      assert.isTrue(errorOf(withEnd(end)).startsWith(`${key}: `), end)
      assert.notInclude(errorOf(withEnd(end)), "sesame")
    }
  })

  it("warns of other unknown parameters", () => {
    assert.isEmpty(warningsOf(withEnd("?channel_binding=prefer")))
    assert.include(warningsOf(withEnd("?sql_mode=x")).join(), `${key}: the parameter sql_mode is `)
  })
})

describe("a database URL", () => {
  it.each([
    ["postgres", "", {}, "prefer nothing"],
    ["postgres", "sslrootcert=a", {}, "require ca"],
    ["postgres", "sslrootcert=system", {}, "require full"],
    ["postgres", "sslmode=verify-ca", {}, "require full"],
    ["postgres", "sslmode=disable", { "sinks.s.tls": true }, "require full"],
    ["postgres", "sslmode=no-verify", { "sinks.s.tls": true }, "require full"],
    ["postgres", "sslmode=require", { "sinks.s.tls_verify": false }, "require nothing"],
    ["postgres", "sslmode=verify-full", { "sinks.s.tls_verify": false }, "require full"],
    ["mysql", "ssl-mode=REQUIRED", {}, "require nothing"],
    ["mysql", "ssl-mode=REQUIRED", { "sinks.s.ca": "a" }, "require ca"]
  ])("of %s with ?%s and %o means: %s", (type, query, others, expected) => {
    const tls = databaseIn({ ...sink(type, `${type}://h/d?${query}`), ...others })?.tls
    assert.strictEqual(`${tls?.use} ${tls?.verify}`, expected)
  })

  it.each([
    ["u@/d?host=/run/pg&port=7", [{ path: "/run/pg/.s.PGSQL.7" }]],
    ["u@a:1,[::1]/d", [{ host: "a", port: 1 }, { host: "::1", port: 5432 }]],
    ["x/d?host=a,b&port=2", [{ host: "a", port: 2 }, { host: "b", port: 2 }]],
    ["a/d?hostaddr=192.0.2.1", [{ host: "192.0.2.1", port: 5432, name: "a" }]]
  ])(
    "postgres://%s has its servers",
    (rest, servers) => assert.deepStrictEqual(databaseIn(sink("postgres", `postgres://${rest}`))?.servers, servers)
  )

  it("is refused if InfluxDB would get plain HTTP although TLS is asked for", () => {
    assert.include(errorOf(sink("influx", "http://h/write?ssl=true")), "Write https://")
    assert.include(errorOf({ ...sink("influx", "http://h/write"), "sinks.s.tls": true }), "Write https://")
  })

  it("with an error is refused also if the name of its sink has a dot", () => {
    const values = Object.entries({ type: "postgres", url: "postgres://h/d?sslmod=require" })
    const source = assignmentSource(values.map(([key, value]) => ({ path: ["sinks", "a.b", key], value, origin: "-" })))
    assert.match(Result.getOrThrow(Result.flip(decodeSettings([source]))).map(formatError).join(), /a\.b.*url.*sslmod/)
  })

  it("of the store needs a valid schema, and its engine", () => {
    assert.include(errorOf(store("postgres://h/d?schema=pg_x")), "schema=name")
    assert.include(
      warningsOf({ "store.engine": "sqlite", "store.url": "postgres://h/d" }).join(),
      "store.url is not in use"
    )
  })
})

describe("a stored URL", () => {
  const stored = (query: string) =>
    Result.getOrThrow(
      withStored(withoutSources(defaultSettings), new Map(Object.entries(sink("postgres", `postgres://h/d?${query}`))))
    ).settings

  it("has its files in the folder of uploads", () => {
    const file = path.join(filesFolder(defaultSettings.node.dataDir), "ca.pem")
    assert.deepStrictEqual(databaseFiles(stored("sslrootcert=ca.pem")), [{ key: "sinks.s.url", file }])
    for (const query of ["sslrootcert=/a.pem", "ssl-ca=..%2Fa.pem", "sslcert=a.pem&sslkey=a.key&sslkey=../a.key"]) {
      assert.include(databaseErrors(stored(query))[0]?.message, "expected a path within")
    }
  })

  it.each(["host=192.0.2.1", "hostaddr=192.0.2.1", "host=h,192.0.2.1", "host=h,/run"])(
    "obeys [outbound] with %s",
    (query) => {
      const after = confinedSettings(sink("postgres", `postgres://h/d?${query}`), { "outbound.deny": ["192.0.2.0/24"] })
      assert.include(changeErrors(defaultSettings, after, ["sinks.s.url"])[0]?.message, "outbound.")
    }
  )

  it("with an error cannot be set, but one that is there blocks no other change", () => {
    const invalid = stored("sslmod=require")
    assert.include(databaseWarnings(invalid).join(), "the broker does not connect")
    assert.lengthOf(changeErrors(invalid, invalid, ["sinks.s.url"]), 1)
    assert.isEmpty(changeErrors(invalid, invalid, ["log.level"]))
    assert.isEmpty(changeErrors(invalid, stored("sslmode=require"), ["sinks.s.url"]))
  })
})

describe("a stored CA", () => {
  it("is refused only if its server gets a secret of the file", () => {
    const [ca, url] = [{ "auth_jwt.jwks_ca": "ca.pem" }, "https://one.example/keys"]
    assert.isTrue(Result.isFailure(confined(ca, { "auth_jwt.jwks_url": `${url}?token=sesame` })))
    assert.isTrue(Result.isSuccess(confined(ca, { "auth_jwt.jwks_url": url, "auth_jwt.secret": "s".repeat(32) })))
  })
})
