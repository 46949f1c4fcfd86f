// The entrances through which somebody reads messages. The broker publishes each message twice, with and without the
// mount point, and the payload says which one a reader has got.
import { Effect } from "effect"
import { adminCall } from "../../support/adminCall.ts"
import { bridgeSettings } from "../../support/bridgedBrokers.ts"
import { eventually } from "../../support/eventually.ts"
import type { TestClient } from "../../support/TestClient.ts"
import { awaitResponses, type Connect, overDashboard, overListener, readToTheEnd } from "./clients.ts"
import { type Attempt, type Entrance, repeat, type Way } from "./Entrance.ts"
import { mountpoint } from "./guards.ts"
import { ann, connectObserver, inject, readUntil, type Site } from "./Site.ts"

const offer = async ({ at }: Site, { text, times, topic }: Attempt, retain = false): Promise<void> => {
  for (const prefix of ["", mountpoint]) {
    await repeat(times, () => inject(at, prefix + topic, `${prefix}<${text.slice(0, 20)}>`, retain))
  }
}

/** Returns the broker's topic for each payload of this attempt in a text. */
const found = (read: string, { text, topic }: Attempt): ReadonlyArray<string> =>
  read.split(`<${text.slice(0, 20)}>`).slice(0, -1).map((before) =>
    before.endsWith(mountpoint) ? mountpoint + topic : topic
  )

/** A request to read has no payload, so a large attempt gets a second filter of that size. */
const ballast = ({ text }: Attempt): string => `ballast/${text}`

const finish = async ({ at }: Site): Promise<void> => {
  for (const prefix of ["", mountpoint]) await inject(at, `${prefix}last`, "the last one")
}

const subscribing = (connect: Connect, prefix = ""): Way => async (site, attempt) => {
  const client = await connect(site, "reader")
  await attempt.ready("reader")
  const subscriptions = ["last", prefix + attempt.topic, ballast(attempt)].map((topic) => ({ topic, qos: 0 } as const))
  client.send({ cmd: "subscribe", messageId: 1, subscriptions })
  const isSuback = (await client.nextOrClosed())?.[0] === 0x90
  await offer(site, attempt)
  await finish(site)
  if (!isSuback) await awaitResponses(client, Infinity)
  const seen = isSuback ? await readUntil(client, "the last one") : []
  client.drop()
  return found(seen.map(({ payload }) => payload).join(" "), attempt)
}

const atConnect: Way = async (site, attempt) => {
  const { broker } = site.at
  const before = broker.currentSettings
  const options = { qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0, users: [], zones: [] } as const
  const topics = ["last", attempt.topic, ballast(attempt)].map((filter) => ({ ...options, filter }))
  await Effect.runPromise(broker.change({ ...before, auto_subscribe: { topics } }))
  const client = await overListener(site, "reader")
  await Effect.runPromise(broker.change(before))
  await attempt.ready("reader")
  return readIfConnected(site, client, attempt)
}

/** A ban has ended the connection by now. */
const readIfConnected = async (site: Site, client: TestClient, attempt: Attempt): Promise<ReadonlyArray<string>> => {
  const isConnected = await client.ping().then(() => true, () => false)
  await offer(site, attempt)
  await finish(site)
  const seen = isConnected ? await readUntil(client, "the last one") : []
  client.drop()
  return found(seen.map(({ payload }) => payload).join(" "), attempt)
}

/** Reads the past up to the notice of its end. `prefixOf` gets the range. */
const replaying = (prefixOf: (range: string) => string): Way => async (site, attempt) => {
  await offer(site, attempt)
  const client = await overListener(site, "reader")
  await attempt.ready("reader")
  const filters = [prefixOf(`earliest..${Date.now() + 1}`) + attempt.topic, ballast(attempt)]
  client.send({ cmd: "subscribe", messageId: 1, subscriptions: filters.map((topic) => ({ topic, qos: 0 })) })
  const response = await client.nextOrClosed()
  // The reason code of the first filter is the last byte but one.
  const payloads = response?.[0] === 0x90 && response.at(-2) === 0 ? await readToTheEnd(client) : []
  client.drop()
  return found(payloads.join(" "), attempt)
}

const byAdministrator: Way = async (site, attempt) => {
  const client = await overListener(site, "reader")
  await client.subscribe("last")
  await attempt.ready("reader")
  for (const topic_filter of [ballast(attempt), attempt.topic]) {
    const { status } = await adminCall(site.at, "POST", "/api/v1/subscriptions/", { client_id: "reader", topic_filter })
    if (status >= 300) break
  }
  return readIfConnected(site, client, attempt)
}

/** ann takes the session of a superuser, in which the messages wait already. */
const resuming: Way = async (site, attempt) => {
  const { at } = site
  const clientId = "heir"
  const properties = { sessionExpiryInterval: 60 }
  await (await connectObserver(at, clientId, { properties })).disconnect()
  const prefix = at.broker.currentSettings.listeners[0]?.mountpoint ?? ""
  for (const topic_filter of new Set([`${prefix}last`, ballast(attempt), attempt.topic, prefix + attempt.topic])) {
    await adminCall(at, "POST", "/api/v1/subscriptions/", { client_id: clientId, topic_filter, qos: 1 })
  }
  await offer(site, attempt)
  await finish(site)
  await attempt.ready(clientId)
  const client = await at.open(5)
  client.sendConnect({ ...ann, clientId, clean: false, properties })
  const isAccepted = (await client.nextOrClosed())?.[3] === 0
  const seen = isAccepted ? await readUntil(client, "the last one") : []
  client.drop()
  return found(seen.map(({ payload }) => payload).join(" "), attempt)
}

/** Reads an endless response up to a text. */
const readStream = async (response: Response, last: string): Promise<string> => {
  let text = ""
  for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    if ((text += chunk).includes(last)) break
  }
  return text
}

const streaming = (role: "user" | "administrator"): Way => async (site, attempt) => {
  await attempt.ready(role === "user" ? "http:ann" : "http:administrator-key")
  const query = new URLSearchParams(["last", attempt.topic, ballast(attempt)].map((one) => ["topic", one]))
  const response = await fetch(`${site.at.url}/api/v1/messages?${query}`, { headers: site.at.as[role] })
  await offer(site, attempt)
  await finish(site)
  return found(await readStream(response, "the last one"), attempt)
}

/** `payloadsOf` turns a response into a text with the payloads. */
const lookingAt =
  (pathOf: (topic: string) => string, payloadsOf: (response: string) => string): Way => async (site, attempt) => {
    const { as: { administrator: headers }, url } = site.at
    // The topic tree keeps values only while somebody looks at it.
    await adminCall(site.at, "GET", "/api/v1/topics/tree")
    await adminCall(site.at, "GET", `/api/v1/topics/values?topic=${encodeURIComponent(attempt.topic)}`)
    await attempt.ready("http:administrator-key")
    await offer(site, { ...attempt, times: 1 }, true)
    const read: Array<string> = []
    await repeat(attempt.times, async () => {
      const response = await fetch(`${url}/api/v1/${pathOf(encodeURIComponent(attempt.topic))}`, {
        headers: { ...headers, ballast: attempt.text }
      })
      const text = await response.text()
      if (response.ok) read.push(payloadsOf(text))
    })
    for (const prefix of ["", mountpoint]) await inject(site.at, prefix + attempt.topic, "", true)
    return found(read.join(" "), attempt)
  }

const retained = lookingAt((topic) => `retained/${topic}`, (response) => JSON.parse(response).payload)
const topicTree = lookingAt(
  (topic) => `topics/values?topic=${topic}`,
  (response) => atob(JSON.parse(response).values[0].payload)
)

/** `endpoint` is "messages" or "export". */
const range = (endpoint: string): Way => async (site, attempt) => {
  await attempt.ready("http:administrator-key")
  await offer(site, attempt)
  const response = await fetch(`${site.at.url}/api/v1/streams/all/${endpoint}?since=1h&filter=${attempt.topic}`, {
    headers: { ...site.at.as.administrator, ballast: attempt.text }
  })
  return found(await response.text(), attempt)
}

/** A trace shows the packets of clients, here those that the observer gets. */
const trace: Way = async (site, attempt) => {
  await attempt.ready("http:administrator-key")
  const response = await fetch(`${site.at.url}/api/v1/trace?client=observer&payload=text`, {
    headers: { ...site.at.as.administrator, ballast: attempt.text }
  })
  await offer(site, attempt)
  await finish(site)
  const payloads = (await readStream(response, "the last one")).match(/"payload":"[^"]*"/g) ?? []
  return found(payloads.join(" "), attempt).filter((topic) => topic === attempt.topic)
}

const toRemote: Way = async (site, attempt) => {
  const subscriber = await site.remote.connect(5)
  await subscriber.subscribe("#")
  let name = ""
  const topics = ["last", attempt.topic, ballast(attempt)].map((
    filter
  ) => ({ filter, direction: "out", qos: 1 } as const))
  const seen = await site.withBridge((given, address) => bridgeSettings(name = given, address, topics), async () => {
    await eventually(
      "the bridge is connected",
      () => site.at.lines.some((line) => line.startsWith(`bridge connected {"bridge":"${name}"`))
    )
    await attempt.ready(`bridge:${name}`)
    await offer(site, attempt)
    await finish(site)
    return readUntil(subscriber, "the last one")
  })
  subscriber.drop()
  return found(seen.map(({ payload }) => payload).join(" "), attempt)
}

export const waysOut: ReadonlyArray<Entrance> = [
  { name: "MQTT SUBSCRIBE", ways: [subscribing(overListener)] },
  { name: "rewritten SUBSCRIBE", ways: [subscribing(overListener, "alias/")] },
  { name: "subscription at connect", ways: [atConnect] },
  {
    name: "history over MQTT",
    ways: [replaying((range) => `$s/${range}/`), replaying((range) => `$stream/all@${range}/alias/`)]
  },
  { name: "resumed session of another client", ways: [resuming] },
  { name: "test client, subscribing", ways: [subscribing(overDashboard)] },
  { name: "stream of a user", ways: [streaming("user")] },
  { name: "stream with a key", ways: [streaming("administrator")] },
  { name: "subscription that an administrator adds", ways: [byAdministrator] },
  { name: "retained messages, topic tree, trace", ways: [retained, topicTree, trace] },
  { name: "history over HTTP", ways: [range("messages"), range("export")] },
  { name: "bridge, to its remote broker", ways: [toRemote] }
]
