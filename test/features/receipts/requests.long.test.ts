// POST /api/v1/request, and the limits of requests that wait.
import { assert, it } from "@effect/vitest"
import { onTestFinished, vi } from "vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { Denials } from "../../../src/features/receipts/replies/Denials.ts"
import { maxFields } from "../../../src/features/receipts/replies/ReplyListener.ts"
import { checkMillis } from "../../../src/manage/web/whileAllowed.ts"
import { ApiClient, withHttp } from "../../cluster/ApiClient.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { adminCall } from "../../support/adminCall.ts"
import { eventually } from "../../support/eventually.ts"
import { basic, startHttpBroker } from "../../support/httpBroker.ts"
import { addTenant, loginOf, password } from "../tenants/support.ts"

const start = async (change: (settings: Settings) => Settings = (same) => same) => {
  const node = await startHttpBroker(change)
  onTestFinished(node.stop)
  const post = async (path: string, body: object | string, headers = node.as.administrator, signal?: AbortSignal) => {
    const text = typeof body === "string" ? body : JSON.stringify(body)
    const response = await fetch(`${node.url}/api/v1/${path}`, {
      method: "POST",
      headers: { ...headers, "content-type": "application/json" },
      body: text,
      signal
    })
    return { status: response.status, body: await response.json() }
  }
  const device = async (version: 4 | 5, filter: string, options = {}) => {
    const client = await node.connect(version, { username: "ann", password: Buffer.from("secret"), ...options })
    await client.subscribe(filter, 0)
    return client
  }
  return { ...node, post, device }
}

const patient = "request?wait=60"

it.each([["", "text"], ["/wCA", "base64"]])("an MQTT 5 reply %j comes back unchanged", async (payload, encoding) => {
  const { broker, device, post } = await start()
  const gate = await device(5, "gate/command")
  const subscriptions = broker.services.router.subscriptionCount
  const response = post(patient, { topic: "gate/command", payload: "open" })
  const { correlationData, responseTopic } = (await gate.receive("publish", { payload: "open" })).properties!
  assert.match(responseTopic!, /^gate\/command\/reply\/\w+$/)
  await gate.publish(responseTopic!, "of another", { properties: { correlationData: Buffer.from("other") } })
  await gate.publish(responseTopic!, Buffer.from(payload, "base64"), { properties: { correlationData } })
  const { body, status } = await response
  assert.deepStrictEqual([status, body.payload, body.payload_encoding], [200, payload, encoding])
  await until("the subscription has ended", () => broker.services.router.subscriptionCount === subscriptions)
})

it("a field matches with all digits, and neither a retained message nor the request is the reply", async () => {
  const { device, post } = await start()
  const ids = ["9007199254740993", "9007199254740992"]
  const shelly = await device(4, "none")
  await shelly.publish("rpc", `{"id":${ids[0]},"old":1}`, { retain: true })
  const watcher = await device(4, "none")
  await watcher.subscribe("rpc")
  await watcher.receive("publish")
  const responses = []
  for (const id of ids) {
    responses.push(post(patient, `{"topic":"rpc","payload":{"id":${id}},"reply_topic":"rpc","match_field":"id"}`))
    await watcher.receive("publish", { payload: `{"id":${id}}` })
  }
  const replies = ids.map((id) => `{"id":${id},"result":1}`)
  for (const payload of ["no JSON", `{"id":"${ids[0]}"}`, ...replies.toReversed()]) await shelly.publish("rpc", payload)
  assert.deepStrictEqual((await Promise.all(responses)).map(({ body }) => body.payload), replies)
})

it("a time-out says that the request is queued, and the request expires unless the caller says otherwise", async () => {
  const { broker, connect, device, post } = await start()
  const options = { clientId: "gate", clean: false, properties: { sessionExpiryInterval: 600 } }
  const gate = await device(5, "none", options)
  await gate.subscribe("command", 1)
  await gate.disconnect()
  await until("the gate is offline", () => broker.sessions.get("gate")?.connected === false)
  const { body, status } = await post("request?wait=1", { topic: "command", payload: "late" })
  assert.strictEqual(status, 504)
  assert.strictEqual(body.receipt.receivers[0].name, "gate")
  assert.match(body.message, /^no reply on command\/reply\/\w+ within 1 s; .*: 1 (queued|lost)/)
  await post("request?wait=0.5", { topic: "command", payload: "kept", properties: { message_expiry_interval: 600 } })
  const { body: receipt } = await adminCall({ broker }, "GET", `/api/v1/receipts/${body.receipt.id}?wait=60`)
  assert.deepStrictEqual(receipt.reasons, { expired: 1 })
  const back = await connect(5, { username: "ann", password: Buffer.from("secret"), ...options })
  await back.receive("publish", { payload: "kept" })
  assert.include(
    (await post("request?wait=0.5", { topic: "nobody", payload: "" })).body.message,
    "nobody is subscribed"
  )
})

it("the caller needs both rights, also when the reply comes", async () => {
  const node = await start((settings) => ({
    ...settings,
    authorization: {
      ...settings.authorization,
      sources: [{ ...settings.authorization.sources[0]!, type: "built_in" }, ...settings.authorization.sources]
    }
  }))
  const { as, device, post } = node
  await adminCall(node, "POST", "/api/v1/users/", { name: "bob", password: "secret", own_topics: true })
  const bob = basic("bob:secret")
  const all = await device(5, "+/command")
  const statusOf = async (body: object, who = bob) => (await post(patient, { payload: "no", ...body }, who)).status
  assert.strictEqual(await statusOf({ topic: "bob/command", reply_topic: "ann/state" }), 403)
  assert.strictEqual(await statusOf({ topic: "ann/command", reply_topic: "bob/state" }), 403)
  assert.strictEqual(await statusOf({ topic: "bob/command" }, as.viewer), 403)
  assert.strictEqual(await statusOf({ topic: "bob/command", reply_topic: "+/state" }), 403)
  for (const wrong of [{ reply_topic: "bob/#/a" }, { reply_topic: "$share/g/bob" }, { match_field: "id" }]) {
    assert.strictEqual(await statusOf({ topic: "bob/command", ...wrong }), 400)
  }
  const answered = async (meanwhile: () => unknown) => {
    const response = statusOf({ topic: "bob/command", payload: "yes" })
    const { properties } = await all.receive("publish", { payload: "yes" })
    await meanwhile()
    await all.publish(properties!.responseTopic!, "reply")
    return response
  }
  assert.strictEqual(await answered(() => {}), 200)
  const { body: rules } = await adminCall(node, "GET", "/api/v1/rules/")
  assert.strictEqual(await answered(() => adminCall(node, "DELETE", `/api/v1/rules/${rules[0].number}`)), 403)
})

it("a publisher's key reads the default reply topic, and other replies only within its topics", async () => {
  const node = await start()
  const { secret } = (await adminCall(node, "POST", "/api/v1/keys/", {
    name: "k",
    role: "publisher",
    topics: ["+/command", "gate/state/#"]
  })).body
  const [limited, gate] = [basic(`k:${secret}`), await node.device(5, "gate/command")]
  const ask = (who, more = {}) => node.post(patient, { topic: "gate/command", payload: "", ...more }, who)
  for (const [who, more] of [[node.as.publisher], [limited], [limited, { reply_topic: "gate/state/door" }]]) {
    const response = ask(who, more)
    await gate.publish((await gate.receive("publish")).properties.responseTopic, "done")
    assert.strictEqual((await response).body.payload, "done")
  }
  const others = [{ reply_topic: "vault" }, { reply_topic: "gate/#" }, { properties: { response_topic: "vault" } }]
  for (
    const [who, more] of [...others.map((one) => [limited, one]), ...others.map((one) => [node.as.publisher, one])]
  ) {
    const { body, status } = await ask(who, more)
    assert.deepStrictEqual([status, body.message.includes("--role publisher --topic")], [403, true])
  }
  await gate.expectNothing()
  assert.strictEqual(
    (await fetch(`${node.url}/api/v1/messages?topic=gate/state/door`, { headers: limited })).status,
    403
  )
})

it("[MQTT5-3.3.2-14] a request can listen on a filter, which is no Response Topic", async () => {
  const { device, post } = await start()
  const thing = await device(5, "shadow/update")
  const response = post(patient, { topic: "shadow/update", payload: "", reply_topic: "shadow/update/#" })
  assert.isUndefined((await thing.receive("publish")).properties.responseTopic)
  await thing.publish("shadow/update/rejected", "no")
  assert.include((await response).body, { topic: "shadow/update/rejected", payload: "no" })
})

it("the requests on one reply topic have a bounded number of match fields", async () => {
  const { device, post } = await start()
  const gate = await device(4, "rpc")
  const ask = (at: number) =>
    post(patient, { topic: "rpc", payload: { [`f${at}`]: 1 }, reply_topic: "replies", match_field: `f${at}` })
  const waiting = Array.from({ length: maxFields }, (_, at) => ask(at))
  await gate.receivePublishes(maxFields)
  assert.include(
    await ask(maxFields).then(({ body, status }) => `${status} ${body.message}`),
    "503 the requests that wait"
  )
  for (const at of waiting.keys()) await gate.publish("replies", `{"f${at}":1}`)
  assert.deepStrictEqual(
    (await Promise.all(waiting)).map(({ body }) => body.payload),
    waiting.map((_, at) => `{"f${at}":1}`)
  )
})

it("a time-out says that the broker has denied the reply, also on another node", async () => {
  const cluster = new BrokerCluster((settings) => ({
    ...withHttp(settings),
    authorization: { ...settings.authorization, sources: [{ type: "built_in" }] }
  }))
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  await new ApiClient(b.broker).call("POST", "/api/v1/rules", {
    body: { rule: { effect: "deny", client: "gate", topics: ["state/#"] } }
  })
  const gate = await b.connect(5, { clientId: "gate" })
  await gate.subscribe("command")
  const ask = async (reply_topic: string) => {
    const body = { topic: "command", payload: "", reply_topic }
    return (await new ApiClient(a.broker).call("POST", "/api/v1/request?wait=1", { body })).body.message
  }
  assert.notInclude(await ask("state/door"), "denied")
  // The device replies all the time, so that it does not matter when a request begins and ends.
  const replies = setInterval(() => gate.send({ cmd: "publish", topic: "state/door", payload: "open", qos: 0 }), 50)
  onTestFinished(() => clearInterval(replies))
  for (const topic of ["state/door", "state/+"]) {
    await eventually(topic, async () => (await ask(topic)).includes("the broker has denied a message of gate there"))
  }
  assert.notInclude(await ask("state/window"), "denied")
})

it("a denial is found although the question about it took long, but an old one is not", () => {
  const scheduler = { now: 10_000 }
  const denials = new Denials({ scheduler })
  denials.messageDenied({ publisher: "gate", topic: "state/door" })
  // The request began 50 ms before the denial and waited for 5 s. The question took 900 ms.
  scheduler.now += 4_950 + 900
  assert.strictEqual(denials.find({ filter: "state/door", ageMillis: 5_000 }), "gate")
  assert.isUndefined(denials.find({ filter: "state/door", ageMillis: 4_000 }))
})

it("a key that is deleted during a long wait gets no reply", async () => {
  const node = await start()
  const gate = await node.device(5, "command")
  const response = node.post(patient, { topic: "command", payload: "" })
  const { properties } = await gate.receive("publish")
  await adminCall(node, "DELETE", "/api/v1/keys/administrator-key")
  const now = performance.now.bind(performance)
  const later = vi.spyOn(performance, "now").mockImplementation(() => now() + checkMillis)
  onTestFinished(() => later.mockRestore())
  await gate.publish(properties!.responseTopic!, "secret")
  assert.strictEqual((await response).status, 403)
})

it("a tenant's request and reply stay below its mount point", async () => {
  const node = await start()
  for (const name of ["acme", "rival"]) await addTenant(node, name, ["dev"])
  const [own, rival] = [
    await node.device(5, "cmd", loginOf("acme", "dev")),
    await node.device(5, "cmd", loginOf("rival", "dev"))
  ]
  const response = node.post(
    patient,
    { topic: "cmd", payload: "x", reply_topic: "stat" },
    basic(`acme/dev:${password}`)
  )
  assert.strictEqual((await own.receive("publish", { topic: "cmd" })).properties?.responseTopic, "stat")
  await rival.publish("stat", "of the rival")
  await own.publish("stat", "own")
  assert.deepInclude((await response).body, { topic: "stat", payload: "own" })
})

it("requests that wait take no slot of others, and have a bound of their own", async () => {
  const node = await start((settings) => ({
    ...settings,
    http: { ...settings.http, maxRequests: 4, maxConnections: 4 }
  }))
  const { as, broker: { overload }, device, post } = node
  const gate = await device(5, "none")
  await gate.subscribe("command", 1)
  // Two thirds of the free files are 12.
  overload.openFiles = { ...overload.openFiles, connections: overload.connections + 18 }
  const gone = new AbortController()
  const command = { topic: "command", payload: "x", qos: 1 }
  const waiting = []
  for (let count = 0; count < 12; count++) {
    waiting.push(post(count % 2 === 0 ? patient : "receipts?wait=60", command, as.administrator, gone.signal))
    await gate.receive("publish")
  }
  for (const path of ["request", "receipts?wait=60"]) {
    const { body, status } = await post(path, command)
    assert.deepStrictEqual([status, /no room .* open files/.test(body.message)], [503, true])
  }
  await gate.expectNothing()
  assert.strictEqual((await post("publish", { topic: "other", payload: "" })).status, 200)
  assert.strictEqual((await post("request?wait=0.01", command, as.user)).status, 504)
  gone.abort()
  await Promise.allSettled(waiting)
  await until("nothing waits", () => overload.parkedRequests === 0 && node.broker.eventStreams.size === 0)
})

it("a request leaves only when the device's node has the subscription", async () => {
  const cluster = new BrokerCluster(withHttp)
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  const gate = await b!.connect(5, { clientId: "gate" })
  await gate.subscribe("command")
  await cluster.settled()
  const { router, topics } = b!.broker.services
  const isKnown: Array<boolean> = []
  const publishHere = router.publishHere.bind(router)
  router.publishHere = (message, isForwarded) => {
    const topic = message.properties?.responseTopic
    if (topic !== undefined) isKnown.push(router.remote.concerns(topics.of(topic)))
    return publishHere(message, isForwarded)
  }
  // The change of the routes is late, as on a congested link.
  const { routes } = a!.remote
  const flush = routes.flush
  const pass = a!.broker.clusteredNode!.routeBarrier.pass.bind(a!.broker.clusteredNode!.routeBarrier)
  routes.flush = () => {}
  a!.broker.clusteredNode!.routeBarrier.pass = () => {
    routes.flush = flush
    return pass()
  }
  const body = { topic: "command", payload: "" }
  const response = new ApiClient(a!.broker).call("POST", `/api/v1/${patient}`, { body })
  const { properties } = await gate.receive("publish")
  assert.deepStrictEqual(isKnown, [true])
  await gate.publish(properties!.responseTopic!, "done")
  assert.strictEqual((await response).body.payload, "done")
})
