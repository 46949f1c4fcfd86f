// A leaked credential loses its wills and delayed messages, and later logins of its name keep theirs.
import { assert, it, onTestFinished, vi } from "vitest"
import { leakKind, Leaks, loginIn } from "../../src/access/leaks/Leaks.ts"
import { nobodyKnown } from "../../src/access/rules/Rule.ts"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { passTime, topicsOf } from "../broker/publish/rewriteBroker.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { BrokerCluster, until } from "../cluster/BrokerCluster.ts"
import { adminCall } from "../support/adminCall.ts"
import { basic, startHttpBroker } from "../support/httpBroker.ts"

const ann = (topic: string, willDelayInterval = 0) => ({
  clientId: topic,
  username: "ann",
  password: Buffer.from("secret"),
  properties: { sessionExpiryInterval: willDelayInterval },
  will: { topic, payload: Buffer.from("open"), qos: 1, retain: true, properties: { willDelayInterval } } as const
})

const start = async () => {
  const node = await startHttpBroker()
  onTestFinished(node.stop)
  const data = node.broker.services.settings.node.dataDir
  const ctl = async (...words: Array<string>) => (await runInProcess(["ctl", ...words, "--data", data])).stdout
  const delay = async (headers: Record<string, string>, topic: string) => {
    const body = JSON.stringify({ topic: `$delayed/900/${topic}`, payload: "open", qos: 1 })
    assert.isTrue((await fetch(`${node.url}/api/v1/publish`, { method: "POST", headers, body })).ok)
  }
  return { node, ctl, delay }
}

it("stops and counts all that a user or key has left, and spares later logins", async () => {
  const { ctl, delay, node } = await start()
  const [thief, gone] = [await node.connect(5, ann("will")), await node.connect(5, ann("delayed-will", 900))]
  await gone.publish("$delayed/900/stolen", "open", { qos: 1 })
  await gone.disconnect({ reasonCode: 4 })
  await delay(node.as.user, "stolen")
  await delay(node.as.publisher, "stolen")
  await delay(node.as.administrator, "deleted-key")
  assert.include(await ctl("users", "delete", "ann", "--kick", "--leaked"), "stopped: 2 wills, 2 delayed messages")
  await thief.receive("disconnect", { reasonCode: 0x87 })
  assert.include(await ctl("keys", "delete", "publisher-key", "--leaked"), "stopped: 0 wills, 1 delayed message")
  await ctl("keys", "delete", "administrator-key")

  await adminCall(node, "POST", "/api/v1/users/", { name: "ann", password: "secret" })
  const { secret } = (await adminCall(node, "POST", "/api/v1/keys/", { name: "publisher-key" })).body
  await delay(node.as.user, "new-user")
  await delay(basic(`publisher-key:${secret}`), "new-key")
  const valve = await node.connect(5, ann("valve"))
  await valve.subscribe("#")
  await (await node.connect(5, ann("new-will"))).disconnect({ reasonCode: 4 })
  passTime(node.broker, 900)
  node.broker.services.delayed.onAdded.emit()
  assert.sameMembers(topicsOf(await valve.receivePublishes(4)), ["deleted-key", "new-user", "new-key", "new-will"])
  assert.isNull(node.session("delayed-will").lastWill)
})

it("--kick disconnects even if the declaration is refused", async () => {
  const { ctl, node } = await start()
  const thief = await node.connect(5, ann("will"))
  const full = vi.spyOn(leakKind.share, "countError").mockReturnValue("full")
  onTestFinished(() => full.mockRestore())
  assert.notInclude(await ctl("users", "delete", "ann", "--kick", "--leaked"), "stopped")
  await thief.receive("disconnect")
})

it("a client id names a credential only if the password belongs to it", async () => {
  const { clientCertificates: certificates, journal } = (await start()).node.broker.services
  for (const key of ["username", "client_id"]) {
    const leaks = new Leaks(journal, { certificates, userKey: () => key })
    leaks.put(leaks.nextMarker("user ann", 0))
    const isHit = (by: string, id: string, more = {}) =>
      leaks.leakedNameOf(loginIn({ ...nobodyKnown(id), address: "::1", listener: "tcp", by, ...more })) !== undefined
    for (const by of ["users", "redis"]) assert.isTrue(isHit(by, "ann"), by)
    assert.isTrue(isHit("password_file", "any", { userName: "ann" }))
    assert.isFalse(isHit("password_file", "ann", { userName: "bob" }))
    assert.isFalse(isHit("http", "ann", { tenant: "acme@1" }))
    for (const by of ["anonymous", "certificate"]) assert.isFalse(isHit(by, "ann"), by)
    assert.isFalse(isHit("jwt", "ann", { claims: "{}" }))
  }
})

it("a node that has crashed before the leak publishes nothing of it when it returns", async () => {
  const cluster = new BrokerCluster((settings) => ({ ...settings, admin: defaultSettings.admin }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  await (await b.connect(5, ann("will", 900))).publish("$delayed/900/stolen", "open", { qos: 1 })
  await cluster.kill("b")
  const { body } = await adminCall(a, "POST", "/api/v1/leaks", { kind: "user", name: "ann" })
  assert.deepStrictEqual(body.stopped.missing.map(({ node }: never) => node), ["b"])
  const [{ broker: { counters } }] = await cluster.start("b")
  await until("both are dropped", () => counters.delayed_dropped_total === 1 && counters.wills_denied_total === 1)
})

it("a restore first says what the backup brings back, and a dry run changes nothing", async () => {
  const { ctl, node } = await start()
  const data = node.broker.services.settings.node.dataDir
  const store = async (job: string, ...flags: Array<string>) =>
    (await runInProcess(["store", job, `${data}/copy`, "--data", data, ...flags])).stdout
  await ctl("tenants", "add", "acme")
  await ctl("users", "add", "pump", "--tenant", "acme", "--generate")
  await adminCall(node, "POST", "/api/v1/certificates/clients", { name: "meter" })
  await store("backup")
  await ctl("tenants", "remove", "acme", "--yes")
  await ctl("users", "password", "ann", "--generate")
  await ctl("keys", "delete", "viewer-key")
  await ctl("certificates", "revoke", "meter")
  await node.end()
  const preview = await store("restore", "--dry-run")
  assert.deepStrictEqual(preview.split("\n").slice(1, -2), [
    "  revoked certificates (1): meter",
    "The backup brings back:",
    "  removed tenants (1): acme",
    "  removed users (1): acme/pump",
    "  former secrets or rights of users (1): ann",
    "  removed API keys (1): viewer-key"
  ])
  assert.include(await store("restore"), `${preview}${data}/store.sqlite: restored`)
  assert.include(await store("restore", "--dry-run"), "brings back no tenant")
})
