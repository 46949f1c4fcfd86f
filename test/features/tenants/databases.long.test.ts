// Real databases and a real directory as sources of a tenant.
import { assert, it, onTestFinished } from "@effect/vitest"
import { mariaDb, MysqlServer } from "../../support/MysqlServer.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../support/RedisServer.ts"
import { adminName, adminPassword, missingSlapd, SlapdServer, suffix } from "../../support/SlapdServer.ts"
import { as, placeOf, placeOverHttp, startWith } from "./loginSupport.ts"

const users = { "ann": ["acme"], "beta/ann": ["beta"], "none": [], "two": ["acme", "beta"], "unknown": ["other"] }

const check = async (type: string, table: string) => {
  const node = await startWith(`authentication.links = ["${type}"]\n[auth_${type}]\n${table}`)
  assert.strictEqual(await placeOf(node, as("ann")), "tenants/acme/ acme/ann")
  assert.strictEqual(await placeOf(node, as("beta/ann")), "tenants/beta/ beta/ann")
  assert.strictEqual(await placeOverHttp(node, "ann"), "tenants/acme/")
  assert.strictEqual(await placeOf(node, as("ann", "wrong")), 0x86)
  for (const name of ["none", "two", "unknown"]) assert.strictEqual(await placeOf(node, as(name)), 0x87, name)
}

const rows = Object.entries(users).flatMap(([name, tenants]) =>
  (tenants.length === 0 ? ["null"] : tenants.map((one) => `'${one}'`)).map((one) => `('${name}', 'secret', ${one})`)
)
const schema = `create table login (username text, password text, org text); insert into login values ${rows.join()}`
const sql = `password_hash = "plain"\nsuper_query = ""\ntenant_column = "org"
  auth_query = "select password, org from login where username = '%u'"`

it.skipIf(missingPostgres !== undefined)("PostgreSQL names the tenant in a column", async () => {
  const server = PostgresServer.start()
  onTestFinished(() => server.stop())
  server.query(schema)
  await check("postgres", `url = "${server.url("x").replace("&schema=x", "")}"\n${sql}`)
})

it.skipIf(mariaDb.missing !== undefined)("MariaDB names the tenant in a column", async () => {
  const server = await MysqlServer.start(mariaDb)
  onTestFinished(() => server.stop())
  server.query(
    `${schema}; create user broker@localhost identified by 'x'; grant select on emqttd.* to broker@localhost`
  )
  await check("mysql", `url = "${server.url("broker")}"\npassword = "x"\n${sql}`)
})

it.skipIf(missingRedis !== undefined)("Redis names the tenant in the response to a command", async () => {
  const server = await RedisServer.start()
  onTestFinished(() => server.stop())
  for (const [name, tenants] of Object.entries(users)) {
    server.command("HSET", `mqtt_user:${name}`, "password", "secret")
    for (const tenant of tenants) server.command("SADD", `tenant:${name}`, tenant)
  }
  await check("redis", `url = "${server.url()}"\ntenant_cmd = "SMEMBERS tenant:%u"`)
})

it.skipIf(missingSlapd !== undefined)("LDAP names the tenant in an attribute", async () => {
  const entries = Object.entries(users).map(([uid, tenants]) =>
    `dn: uid=${uid},${suffix}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nuid: ${uid}\nuserPassword: secret\n` +
    tenants.map((one) => `o: ${one}\n`).join("")
  )
  const server = await SlapdServer.start(entries.join("\n"))
  onTestFinished(() => server.stop())
  const service = `bind_dn = "${adminName}"\npassword = "${adminPassword}"`
  for (const finding of [`dn = "uid=%u,${suffix}"`, `search_base = "${suffix}"`]) {
    await check("ldap", `url = "${server.url}"\n${finding}\n${service}\ntenant_attribute = "o"`)
  }
})
