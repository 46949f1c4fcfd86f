// Connected clients are looked up again in real databases, a real directory and an HTTP service: what is removed there
// ends in the broker, and an outage changes nothing.
import { Effect, Exit, Scope } from "effect"
import { Attribute, Change, Client } from "ldapts"
import { afterAll, assert, beforeAll, describe, it, type TestContext } from "vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { TestServer } from "../../access/http/TestServer.ts"
import { allowedFilters } from "../../support/allowedFilters.ts"
import { onlyIf } from "../../support/applicable.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { mariaDb, MysqlServer } from "../../support/MysqlServer.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { missingRedis, RedisServer } from "../../support/RedisServer.ts"
import { adminName, adminPassword, missingSlapd, SlapdServer, suffix } from "../../support/SlapdServer.ts"
import type { TestClient } from "../../support/TestClient.ts"

const start = async (context: TestContext, type: string, ...lines: ReadonlyArray<string>) => {
  const common = [`authentication.links = ["${type}"]`, `authentication.recheck_interval = "1s"`]
  const broker = await startInnerBroker(fromToml([...common, ...lines].join("\n"), { "http.enabled": "false" }))
  context.onTestFinished(() => broker.stop())
  return broker
}

const rulesFrom = (
  type: string
) => [`authorization.sources = [{ type = "${type}" }]`, `authorization.no_match = "deny"`]

const as = (username: string) => ({ clientId: username, username, password: Buffer.from("pw") })

const expectRevoked = async (client: TestClient) =>
  assert.strictEqual((await client.receive("disconnect")).reasonCode, 0x87)

const filtersOf = (broker: InnerBroker) => (allowedFilters(broker.session("stays")) ?? []).toSorted()

const untilOnlyA = (broker: InnerBroker) => eventually("only a is allowed", () => filtersOf(broker).join() === "a")

const untilLogged = (broker: InnerBroker, text: string) =>
  eventually(text, () => broker.lines.some((line) => line.includes(text)))

/** Waits until the back end has got so many further requests. */
const untilAsked = ({ broker: { counters } }: InnerBroker, requests: number) => {
  const total = () => counters.database_requests_total + counters.http_backend_requests_total
  const goal = total() + requests
  return eventually("further requests", () => total() >= goal)
}

it("looks up users and access rules every five minutes by default", () => {
  const { auth_mysql, auth_postgres, auth_redis, authentication } = defaultSettings
  const intervals = [auth_mysql, auth_postgres, auth_redis].map(({ aclRefreshMillis }) => aclRefreshMillis)
  assert.deepStrictEqual([authentication.recheckMillis, ...intervals], Array(4).fill(300_000))
})

const users = ["stays", "removed", "changed", "demoted"]

interface Database {
  readonly url: string
  /** Makes `users` with the password "pw". "demoted" is a superuser, and "stays" may use the topics a and b. */
  readonly fill: () => void
  /** Does to each of the users what its name says. */
  readonly revokeUsers: () => void
  readonly revokeTopicB: () => void
  readonly pause: () => unknown
  readonly resume: () => unknown
  readonly stop: () => unknown
}

const ofSql = (query: (sql: string) => void) => ({
  fill: () =>
    query(`drop table if exists mqtt_user; drop table if exists mqtt_acl;
      create table mqtt_user (username varchar(20), password varchar(20), is_superuser int);
      insert into mqtt_user values ${users.map((name) => `('${name}', 'pw', ${Number(name === "demoted")})`).join()};
      create table mqtt_acl (id int, allow int, ipaddr text, username text, clientid text, access int, topic text);
      insert into mqtt_acl values (1, 1, null, 'stays', null, 3, 'a'), (2, 1, null, 'stays', null, 3, 'b')`),
  revokeUsers: () =>
    query(`delete from mqtt_user where username = 'removed'; update mqtt_user set is_superuser = 0;
      update mqtt_user set password = 'new' where username = 'changed'`),
  revokeTopicB: () => query("delete from mqtt_acl where topic = 'b'")
})

const databases: ReadonlyArray<readonly [type: string, missing: string | undefined, () => Promise<Database>]> = [
  ["postgres", missingPostgres, async () => {
    const server = PostgresServer.start()
    const url = server.url("public").replace(/[?&]schema=public/, "")
    const control = { pause: () => server.pause(), resume: () => server.resume(), stop: () => server.stop() }
    return { url, ...ofSql((sql) => server.query(sql)), ...control }
  }],
  ["mysql", mariaDb.missing, async () => {
    const server = await MysqlServer.start(mariaDb)
    const control = { pause: () => server.kill(), resume: () => server.resume(), stop: () => server.stop() }
    return { url: server.url(), ...ofSql((sql) => server.query(sql)), ...control }
  }],
  ["redis", missingRedis, async () => {
    const server = await RedisServer.start()
    return {
      url: server.url(),
      fill: () => {
        for (const name of users) {
          server.command("HSET", `mqtt_user:${name}`, "password", "pw", "is_superuser", name === "demoted" ? "1" : "0")
        }
        server.command("HSET", "mqtt_acl:stays", "a", "3", "b", "3")
      },
      revokeUsers: () => {
        server.command("DEL", "mqtt_user:removed")
        server.command("HSET", "mqtt_user:changed", "password", "new")
        server.command("HDEL", "mqtt_user:demoted", "is_superuser")
      },
      revokeTopicB: () => server.command("HDEL", "mqtt_acl:stays", "b"),
      pause: () => server.kill(),
      resume: () => server.resume(),
      stop: () => server.stop()
    }
  }]
]

for (const [type, missing, open] of databases) {
  describe.skipIf(missing !== undefined)(type, () => {
    let database: Database
    beforeAll(async () => void (database = await open()))
    afterAll(() => database.stop())
    const startOn = (context: TestContext, hash = "plain", ...more: ReadonlyArray<string>) => {
      database.fill()
      const own = [`url = "${database.url}"`, `password_hash = "${hash}"`, `acl_refresh = "1s"`, ...more]
      return start(context, type, ...rulesFrom(type), ...own.map((line) => `auth_${type}.${line}`))
    }

    it("disconnects a user that is removed, has a new password or is no superuser any more", async (context) => {
      const broker = await startOn(context)
      const [stays, ...others] = await Promise.all(users.map((name) => broker.connect(5, as(name))))
      assert.notInclude(JSON.stringify(broker.connection("stays").subject), `"pw"`)
      assert.isUndefined(broker.connection("stays").subject.login?.credentials.password)
      database.revokeUsers()
      for (const client of others) await expectRevoked(client)
      // Its login was in the cache.
      const again = await broker.open(5)
      again.sendConnect(as("removed"))
      await again.expectConnectRefused(0x86)
      await untilAsked(broker, 2)
      await stays?.ping()
    })

    it("takes a removed right from a client that only listens", async (context) => {
      const broker = await startOn(context)
      const [listener, sender] = [await broker.connect(5, as("stays")), await broker.connect(5, as("demoted"))]
      for (const topic of ["a", "b"]) await listener.subscribe(topic)
      database.revokeTopicB()
      await untilOnlyA(broker)
      for (const topic of ["b", "a"]) await sender.publish(topic, "x")
      assert.strictEqual((await listener.receive("publish")).topic, "a")
    })

    it("with in_query, refuses a count of 0, and sees a removed user", onlyIf(type !== "redis"), async (context) => {
      const query = "select count(*) from mqtt_user where username = '%u' and password = '%P'"
      const broker = await startOn(context, "in_query", `auth_query = "${query}"`)
      const wrong = await broker.open(5)
      wrong.sendConnect({ ...as("stays"), password: Buffer.from("wrong") })
      await wrong.expectConnectRefused(0x86)
      const [stays, removed] = [await broker.connect(5, as("stays")), await broker.connect(5, as("removed"))]
      database.revokeUsers()
      await expectRevoked(removed)
      await untilAsked(broker, 2)
      await stays.ping()
    })

    it("changes nothing while the database is away, and raises an alert", async (context) => {
      const broker = await startOn(context)
      const client = await broker.connect(5, as("stays"))
      await client.subscribe("a")
      await database.pause()
      context.onTestFinished(async () => void await database.resume())
      await untilLogged(broker, "user not looked up again")
      await untilLogged(broker, "access rules not fetched again")
      client.send({ cmd: "publish", topic: "a", payload: "x", qos: 0, dup: false, retain: false })
      assert.strictEqual((await client.receive("publish")).topic, "a")
      assert.include(broker.broker.services.log.alerts.active.map(({ kind }) => kind.name), "authenticator_failing")
    })
  })
}

describe.skipIf(missingSlapd !== undefined)("ldap", () => {
  const dnOf = (name: string) => `uid=${name},${suffix}`
  const group = `cn=admins,${suffix}`
  const entries = [
    ...users.map((name) =>
      `dn: ${dnOf(name)}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\nuid: ${name}\nuserPassword: pw\n`
    ),
    `dn: ${group}\nobjectClass: groupOfNames\ncn: admins\nmember: ${dnOf("demoted")}\n`
  ].join("\n")
  const account = [`bind_dn = "${adminName}"`, `password = "${adminPassword}"`, `super_group = "${group}"`]
  const startOn = async (context: TestContext, own: ReadonlyArray<string>) => {
    const server = await SlapdServer.start(entries)
    context.onTestFinished(() => server.stop())
    const lines = [`url = "${server.url}"`, ...own].map((line) => `auth_ldap.${line}`)
    return { server, broker: await start(context, "ldap", ...lines) }
  }
  const replace = (type: string, value: string) =>
    new Change({ operation: "replace", modification: new Attribute({ type, values: [value] }) })

  it.for([`dn = "${dnOf("%u")}"`, `search_base = "${suffix}"`])("sees each change with %s", async (line, context) => {
    const { broker, server } = await startOn(context, [line, ...account])
    const [stays, ...others] = await Promise.all(users.map((name) => broker.connect(5, as(name))))
    const admin = new Client({ url: `ldap://127.0.0.1:${server.port}` })
    await admin.bind(adminName, adminPassword)
    await admin.del(dnOf("removed"))
    await admin.modify(dnOf("changed"), replace("userPassword", "new"))
    await admin.modify(group, replace("member", adminName))
    await admin.unbind()
    for (const client of others) await expectRevoked(client)
    await untilAsked(broker, 2)
    await server.kill()
    await untilLogged(broker, "user not looked up again")
    await stays?.ping()
  })

  it("does not take an entry that is hidden from the broker for a removed one", async (context) => {
    const { broker } = await startOn(context, [`dn = "${dnOf("%u")}"`])
    await broker.connect(5, as("stays"))
    assert.isUndefined(broker.connection("stays").subject.login)
  })
})

describe("http", () => {
  const startOn = async (context: TestContext, ...more: ReadonlyArray<string>) => {
    const scope = Scope.makeUnsafe()
    context.onTestFinished(() => Effect.runPromise(Scope.close(scope, Exit.void)))
    const server = await Effect.runPromise(Scope.provide(TestServer.start(), scope))
    server.reply = ({ body, url }) => ({ status: url === "/super" && !body.endsWith("demoted") ? 403 : 200 })
    const urls = ["auth", "super", "acl"].map((name) => `auth_http.${name}_req = "${server.url}/${name}"`)
    const lines = [...urls, "auth_http.breaker_failures = 0", ...rulesFrom("http"), ...more]
    return { server, broker: await start(context, "http", ...lines) }
  }

  it("asks again about subscriptions and superusers, but not about logins", async (context) => {
    const { broker, server } = await startOn(context)
    const [listener, demoted] = [await broker.connect(5, as("stays")), await broker.connect(5, as("demoted"))]
    for (const topic of ["a", "b"]) await listener.subscribe(topic)
    server.reply = ({ url }) => ({ body: JSON.stringify({ Ok: url.endsWith("topic=a") }) })
    await expectRevoked(demoted)
    await untilOnlyA(broker)
    assert.lengthOf(server.asked.filter(({ url }) => url === "/auth"), 2)
  })

  it.for(["deny", "ignore"])("an unclear response gives and takes nothing with %s", async (onFailure, context) => {
    const { broker, server } = await startOn(context, `auth_http.acl_on_failure = "${onFailure}"`)
    const [listener, superuser] = [await broker.connect(5, as("stays")), await broker.connect(5, as("demoted"))]
    await listener.subscribe("a")
    server.reply = () => ({ body: "<html>Please log in</html>" })
    await untilAsked(broker, 6)
    assert.deepStrictEqual(filtersOf(broker), ["a"])
    listener.send({ cmd: "subscribe", messageId: 9, subscriptions: [{ topic: "b", qos: 0 }] })
    assert.deepStrictEqual((await listener.receive("suback")).granted.map(Number), [0x87])
    await superuser.ping()
    const details = broker.broker.services.log.alerts.active.map(({ detail }) => detail)
    assert.include(details.join(), "says neither yes nor no")
  })

  it("has only a few look-ups under way, however many clients are due", async (context) => {
    const { broker, server } = await startOn(context)
    for (let i = 0; i < 40; i++) await (await broker.connect(5, as(`user${i}`))).subscribe("a")
    server.reply = () => ({ after: new Promise((resolve) => setImmediate(resolve)) })
    server.openAtMost = 0
    await untilAsked(broker, 40)
    assert.isAtMost(server.openAtMost, 4)
  })
})
