// Accounts and their logins over HTTP: rights, guesses, the end of a login, and a cluster.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { ApiClient, withHttp } from "../../cluster/ApiClient.ts"
import { BrokerCluster } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { begin, logIn, password, send, statusAt, tryLogin } from "../../support/browserLogin.ts"
import { basic, type HttpBroker, startHttpBroker } from "../../support/httpBroker.ts"

describe("accounts", () => {
  let broker: HttpBroker
  const add = (name: string, role?: string, given = password) =>
    adminCall(broker, "POST", "/api/v1/accounts", { name, password: given, role })
  beforeAll(async () => {
    broker = await startHttpBroker((settings) => ({
      ...settings,
      authentication: { ...settings.authentication, refusalTtlMillis: 60_000 }
    }))
    await add("boss")
    await add("wall", "viewer")
  })
  afterAll(() => broker.stop())

  it("are managed by administrators only", async () => {
    const { url } = broker
    const statuses = async (headers: object) => [
      (await send("GET", `${url}/api/v1/accounts`, headers)).status,
      (await send("POST", `${url}/api/v1/accounts`, headers, { name: "new", password })).status,
      (await send("PUT", `${url}/api/v1/accounts/new/password`, headers, { password })).status,
      (await send("DELETE", `${url}/api/v1/accounts/new`, headers)).status
    ]
    const { administrator, ...others } = broker.as
    for (const headers of [...Object.values(others), await logIn(url, "wall")]) {
      assert.deepStrictEqual(await statuses(headers), [403, 403, 403, 403])
    }
    assert.deepStrictEqual(await statuses({}), [401, 401, 401, 401])
    for (const headers of [administrator, await logIn(url, "boss")]) {
      assert.deepStrictEqual(await statuses(headers), [200, 204, 204, 204])
    }
    const { accounts } = (await adminCall(broker, "GET", "/api/v1/accounts")).body
    assert.deepStrictEqual(accounts.map((one) => ({ ...one, since: 0 })), [
      { name: "boss", role: "administrator", since: 0 },
      { name: "wall", role: "viewer", since: 0 }
    ])
  })

  it("refuse bad names, short passwords and a second account of a name", async () => {
    for (const name of ["", "..", "a b", "boss"]) assert.strictEqual((await add(name)).status, 409, name)
    assert.strictEqual((await add("new", "viewer", "1234567")).status, 409)
    assert.strictEqual((await add("new", "publisher")).status, 400)
    assert.strictEqual((await tryLogin(broker.url, "boss", 1)).status, 400)
  })

  it("are separate from MQTT users, and cost the same hash if they do not exist", async () => {
    const { counters } = broker.broker.services
    const before = counters.password_checks_total
    const wrong = await tryLogin(broker.url, "boss", "wrong")
    assert.deepInclude(wrong, { status: 401, cookie: undefined })
    assert.deepStrictEqual(await tryLogin(broker.url, "ann", "secret"), wrong)
    assert.strictEqual(counters.password_checks_total, before + 2)
    assert.strictEqual((await send("POST", `${broker.url}/login`, broker.as.user)).status, 403)
    assert.strictEqual((await send("GET", `${broker.url}/api/v1/status`, basic(`boss:${password}`))).status, 401)
    await logIn(broker.url, "boss", password.normalize("NFD"))
  })

  it("cost one hash for a repeated wrong password, which works at once when it becomes the right one", async () => {
    const { counters } = broker.broker.services
    for (const name of ["wall", "later"]) {
      const before = counters.password_checks_total
      for (let count = 0; count < 4; count++) {
        assert.strictEqual((await tryLogin(broker.url, name, "not yet 1")).status, 401)
      }
      assert.strictEqual(counters.password_checks_total, before + 1)
      if (name === "wall") continue
      await add(name, "viewer", "not yet 1")
      await logIn(broker.url, name, "not yet 1")
    }
  })

  it("lose their logins and event streams at a logout, a new password and a deletion", async () => {
    const { url } = broker
    await Promise.all([add("changed"), add("deleted")])
    // A busy machine refuses logins that would wait too long for each other.
    const stays = await logIn(url, "wall")
    const ending = [await logIn(url, "wall"), await logIn(url, "changed"), await logIn(url, "deleted")]
    const streams = await Promise.all(ending.map((one) => begin("POST", `${url}/dashboard/live`, one, ["load"])))
    const ended = streams.map((one) =>
      new Promise((resolve) => one.on("error", () => {}).on("close", resolve).resume())
    )
    assert.deepStrictEqual(streams.map(({ statusCode }) => statusCode), [200, 200, 200])
    await send("POST", `${url}/logout`, ending[0])
    await adminCall(broker, "PUT", "/api/v1/accounts/changed/password", { password: "another one" })
    await adminCall(broker, "DELETE", "/api/v1/accounts/deleted")
    assert.deepStrictEqual(await Promise.all([stays, ...ending].map((one) => statusAt(url, one))), [200, 401, 401, 401])
    assert.strictEqual((await tryLogin(url, "changed", password)).status, 401)
    await logIn(url, "changed", "another one")
    await Promise.all(ended)
  })

  it.for(["failuresPerAddress", "failuresPerClientId"])("pause guesses by %s", async (limit, context) => {
    const own = await startHttpBroker((all) => ({ ...all, authentication: { ...all.authentication, [limit]: 2 } }))
    context.onTestFinished(own.stop)
    await adminCall(own, "POST", "/api/v1/accounts", { name: "boss", password })
    const before = await logIn(own.url, "boss")
    const burst = await Promise.all(["a", "b", "c"].map((guess) => tryLogin(own.url, "boss", guess)))
    assert.sameMembers(burst.map(({ status }) => status), [401, 401, 429])
    assert.strictEqual((await tryLogin(own.url, "boss", password)).status, 429)
    assert.strictEqual(await statusAt(own.url, before), 200)
  })

  it("log in and out on all nodes at once, and stay logged in through a crash of all", async (context) => {
    const cluster = new BrokerCluster(withHttp)
    context.onTestFinished(() => cluster.stop())
    const start = async () => (await cluster.start("a", "b")).map(({ broker }) => new ApiClient(broker))
    const [a, b] = await start()
    await a.call("POST", "/api/v1/accounts", { body: { name: "boss", password } })
    const [stays, leaves] = [await logIn(b.url, "boss", password, a.url), await logIn(a.url, "boss", password, b.url)]
    await send("POST", `${b.url}/logout`, leaves)
    assert.strictEqual(await statusAt(a.url, leaves), 401)
    await Promise.all([cluster.kill("a"), cluster.kill("b")])
    for (const { url } of await start()) {
      assert.deepStrictEqual([await statusAt(url, stays), await statusAt(url, leaves)], [200, 401])
    }
  })
})
