// The upgrade steps for HTTP services, tokens and databases: who is asked, and that each choice ends its step.
import { Effect } from "effect"
import { assert, it } from "vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { databaseTls, httpResponses, tokenAudience } from "../../src/app/upgrade/steps/backEnds.ts"
import type { UpgradeStep } from "../../src/manage/upgrade/UpgradeStep.ts"
import { fromToml } from "../support/fromToml.ts"

const find = (step: UpgradeStep, lines: ReadonlyArray<string>) =>
  Effect.runSync(step.find({ loaded: fromToml(lines.join("\n"))(defaultSettings), store: undefined }))

const links = (type: string) => `authentication.links = ["${type}"]`
const service = `auth_http.auth_req = "http://localhost/login"`
const issuer = `auth_jwt.issuer = ["https://id.example"]`
const ca = (table: string) => `${table}.ca = "ca.pem"`
const postgres = (query = "") => [links("postgres"), `auth_postgres.url = "postgres://db/mqtt${query}"`]

it.each<[string, UpgradeStep, Array<string>]>([
  ["a login service", httpResponses, [links("http"), service]],
  ["a login service of one listener", httpResponses, [`listeners.tcp.authentication = ["http"]`, service]],
  ["a service for access rules", httpResponses, [`authorization.sources = [{ type = "http" }]`]],
  ["an issuer without an audience", tokenAudience, [links("jwt"), issuer]],
  ["a named issuer without an audience", tokenAudience, [links("jwt"), `jwt_issuers.b.issuer = ["https://b.example"]`]],
  ["a CA that did not require TLS", databaseTls, [...postgres(), ca("auth_postgres")]],
  ["a CA without StartTLS", databaseTls, [links("ldap"), `auth_ldap.url = "ldap://directory"`, ca("auth_ldap")]]
])("asks about %s, until any line is chosen", (_, step, lines) => {
  const choices = find(step, lines)?.choices ?? []
  assert.isAbove(choices.length, 1)
  for (const { line } of choices) {
    const others = lines.filter((one) => one.split(" ")[0] !== line.split(" ")[0])
    assert.isUndefined(find(step, [line, ...others]), line)
  }
})

it.each<[string, UpgradeStep, Array<string>]>([
  ["a service that is not asked", httpResponses, [service]],
  ["the format of EMQX", httpResponses, [links("http"), service, `auth_http.response_format = "emqx5"`]],
  ["an issuer that is not asked", tokenAudience, [issuer]],
  ["a database without a CA", databaseTls, postgres()],
  ["a database that is not asked", databaseTls, [...postgres().slice(1), ca("auth_postgres")]],
  ["a URL that requires TLS", databaseTls, [...postgres("?sslmode=require"), ca("auth_postgres")]],
  ["a socket file", databaseTls, [...postgres("?host=/run/postgresql"), ca("auth_postgres")]]
])("does not ask about %s", (_, step, lines) => assert.isUndefined(find(step, lines)))
