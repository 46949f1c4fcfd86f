// An operator makes random changes and takes them back, while a session, a shared group, a bridge and a message rule
// have backlogs, and clients start clean. Invariant: each acknowledged message arrives unchanged at the receiver that it
// was meant for, or is a dead letter of that receiver and arrives after a resend. The only exceptions: the preview of a
// confirmed deletion has counted it, or it was published during a denial and counted.
// To repeat a run, add `-t "seed 7$"`.
import { connectAsync, type MqttClient } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { withService } from "../../features/messageRules/withService.ts"
import { Random } from "../../mqtt/generators.ts"
import { adminCall } from "../../support/adminCall.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"

const lanes = ["session", "group", "bridge", "rule"] as const
type Lane = (typeof lanes)[number]
type Undo = () => Promise<unknown>

/** What a change means for the messages that are published while it lasts. Nobody wants the "unrouted" ones. */
type Effect = "none" | "denied" | "unrouted"

const filters = { session: "session/#", group: "$share/g/group/#" }
const queues = {
  session: "queues/sessions/session?all=true",
  group: `queues/groups/${encodeURIComponent(filters.group)}?all=true`
}

const toml = `[authorization]\nsources = [{ type = "built_in" }, { type = "default" }]\n`

const urlOf = ({ broker }: DurableBroker) => `mqtt://127.0.0.1:${broker.addresses[0]?.port}`

class Installation {
  readonly near = new DurableBroker(fromToml(toml, { "log.level": "error", "http.enabled": "false" }))
  readonly far = new DurableBroker()
  /** Topic and payload, as the receivers got them. */
  readonly arrived = new Set<string>()
  readonly acknowledged = new Map<string, { lane: Lane; isDenied: boolean; mayBeDeleted: boolean }>()
  readonly previewed = { session: 0, group: 0, bridge: 0, rule: 0 }
  readonly changes = new Map<Lane, { effect: Effect; undo: Undo }>()
  readonly clients = new Map<Lane, MqttClient>()
  readonly steps: Array<string> = []
  isServiceUp = false
  private deniedBefore = 0

  get denied(): number {
    return this.deniedBefore + this.near.broker.services.counters.deliveries_dropped_denied_total
  }

  async start(serviceUrl: string): Promise<void> {
    await Promise.all([this.near.start(), this.far.start()])
    onTestFinished(async () => {
      for (const client of this.clients.values()) client.end(true)
      await this.near.stop()
      await this.far.stop()
    })
    await (await this.connect("bridge", this.far)).subscribeAsync("#", { qos: 1 })
    await this.set({
      "bridges.b": {
        addresses: [urlOf(this.far)],
        topics: [{ filter: "bridge/#" }],
        start: "manual",
        remote_status_topic: ""
      },
      "message_rules.r": {
        sql: `SELECT topic, payload.n AS n FROM "rule/#"`,
        template: '${topic} {"n":${n}}',
        sink: "s"
      },
      "sinks.s": { type: "http", url: serviceUrl, batch_size: 1, retry_min: "100ms", retry_max: "100ms" }
    })
    for (const lane of ["session", "group"] as const) await this.subscribe(lane)
  }

  async call(method: string, path: string, body?: unknown) {
    const response = await adminCall(this.near, method, `/api/v1/${path}`, body)
    expect(response.status, `${method} ${path}: ${JSON.stringify(response.body)}`).toBeLessThan(300)
    return response.body
  }

  /** None of these changes may announce a deletion. */
  async set(set: object, unset: ReadonlyArray<string> = []): Promise<Undo> {
    const { preview, revision } = await this.call("PATCH", "config", { set, unset })
    expect(preview.deletes + preview.may_delete, JSON.stringify(preview)).toBe(0)
    return () => this.call("PATCH", "config", { undo: revision })
  }

  async connect(lane: Lane, to = this.near, clean = false): Promise<MqttClient> {
    const client = await connectAsync(urlOf(to), {
      clientId: lane,
      clean,
      reconnectPeriod: 0,
      customHandleAcks: (topic, payload, _, done) => {
        this.arrived.add(`${topic} ${payload}`)
        done(0)
      },
      protocolVersion: 5,
      properties: { sessionExpiryInterval: 100_000 }
    })
    this.clients.set(lane, client)
    return client
  }

  async leave(lane: Lane): Promise<void> {
    await this.clients.get(lane)?.endAsync(true)
    this.clients.delete(lane)
    await eventually("the client has left", () => this.near.broker.sessions.get(lane)?.connected !== true)
  }

  async subscribe(lane: "session" | "group", clean = false): Promise<void> {
    await (await this.connect(lane, this.near, clean)).subscribeAsync(filters[lane], { qos: 1 })
    await this.leave(lane)
  }

  async publish(lane: Lane, count: number): Promise<void> {
    const effect = this.changes.get(lane)?.effect
    if (effect === "unrouted") return
    const client = await this.near.connect(5)
    for (let left = count; left > 0; left--) {
      const [topic, payload] = [`${lane}/${left % 2}`, `{"n":${this.acknowledged.size}}`]
      await client.publish(topic, payload, { qos: 1 })
      this.acknowledged.set(`${topic} ${payload}`, { lane, isDenied: effect === "denied", mayBeDeleted: false })
    }
    await client.disconnect()
  }

  /** Notes a preview that the operator is about to confirm. It covers no later message. */
  confirm(lane: Lane, { deletes, needs_confirmation }): void {
    if (deletes > 0) expect(needs_confirmation).toBe(true)
    this.previewed[lane] += deletes
    for (const message of this.acknowledged.values()) if (message.lane === lane) message.mayBeDeleted = true
  }

  async restart(): Promise<void> {
    await Promise.all((["session", "group"] as const).map((lane) => this.leave(lane)))
    this.deniedBefore = this.denied
    await this.near.restart()
  }

  async undo(lane: Lane): Promise<void> {
    await this.changes.get(lane)?.undo()
    this.changes.delete(lane)
  }
}

type Change = readonly [name: string, effect: Effect, make: (at: Installation) => Promise<Undo>]

const deny = (filter: string) => async (at: Installation) => {
  const rule = { effect: "deny", action: "subscribe", topics: [filter] }
  const { number, preview } = await at.call("POST", "rules", { rule })
  expect(preview.deletes).toBe(0)
  return () => at.call("DELETE", `rules/${number}`)
}

const ofClient = (lane: "session" | "group"): ReadonlyArray<Change> => [
  ["deny its filter", "denied", deny(`${lane}/#`)],
  ["deny one topic", "denied", deny(`${lane}/1`)],
  ["ban it", "none", async (at) => {
    await at.call("POST", "bans", { kind: "client_id", value: lane, reason: "", milliseconds: null })
    await at.leave(lane)
    return () => at.call("DELETE", `bans?kind=client_id&value=${lane}`)
  }]
]

/** Removes a table, and adds another one of that name. */
const namesake = (table: string, other: (at: Installation) => object) => async (at: Installation) => {
  const undoRemoval = await at.set({}, [table])
  const undoNamesake = await at.set({ [table]: other(at) })
  return () => undoNamesake().then(undoRemoval)
}

const changes: Record<Lane, ReadonlyArray<Change>> = {
  session: ofClient("session"),
  group: ofClient("group"),
  bridge: [
    ["start it", "none", (at) => at.set({ "bridges.b.start": "automatic" })],
    ["give it another client ID", "none", (at) => at.set({ "bridges.b": { client_id: "new", start: "automatic" } })],
    [
      "mistype its filter",
      "unrouted",
      (at) => at.set({ "bridges.b": { topics: [{ filter: "brigde/#" }], start: "automatic" } })
    ],
    ["remove it", "unrouted", (at) => at.set({}, ["bridges.b"])],
    [
      "replace it with a namesake",
      "unrouted",
      namesake("bridges.b", (at) => ({
        addresses: [urlOf(at.far)],
        topics: [{ filter: "bridge/#", remote_prefix: "wrong/" }],
        remote_status_topic: ""
      }))
    ]
  ],
  rule: [
    [
      "rename a field",
      "none",
      (at) =>
        at.set({
          "message_rules.r": { sql: `SELECT topic, payload.n AS m FROM "rule/#"`, template: '${topic} {"n":${m}}' }
        })
    ],
    ["disable it", "unrouted", (at) => at.set({ "message_rules.r.enabled": false })],
    ["remove it", "unrouted", (at) => at.set({}, ["message_rules.r"])],
    [
      "replace it with a namesake",
      "unrouted",
      namesake("message_rules.r", () => ({ sql: `SELECT topic FROM "rule/#"`, publish_topic: "session/wrong" }))
    ]
  ]
}

/** The deletions that an operator confirms. Messages arrive while the question is open. */
const deleteSome = async (at: Installation, lane: Lane, random: Random): Promise<void> => {
  if (lane === "bridge" || lane === "rule") {
    const { queues: kept } = await at.call("GET", "queues/kept")
    for (const { name } of kept.filter(({ name }) => name.startsWith(lane))) {
      const path = `queues/kept/${encodeURIComponent(name)}`
      const { preview } = await at.call("DELETE", `${path}?dry_run=true`)
      at.confirm(lane, preview)
      await at.call("DELETE", `${path}?confirm=${preview.confirm}`)
    }
    return
  }
  await at.leave(lane)
  if (random.chance(2) || at.changes.has(lane)) {
    const { preview } = await at.call("DELETE", `${queues[lane]}&dry_run=true`)
    at.confirm(lane, preview)
    await at.publish(lane, 3)
    await at.call("DELETE", `${queues[lane]}&dry_run=false&as_of=${preview.as_of}`)
  } else {
    const { preview } = await at.call("DELETE", `sessions/${lane}?dry_run=true`)
    at.confirm(lane, preview)
    await at.call("DELETE", `sessions/${lane}?confirm=${preview.confirm}`)
    await at.subscribe(lane)
  }
}

const step = async (at: Installation, random: Random): Promise<void> => {
  const lane = random.one(lanes)
  const does = (what: string) => at.steps.push(`${lane}: ${what}, before message ${at.acknowledged.size}`)
  const dice = random.below(20)
  await at.publish(lane, 1 + random.below(4))
  if (dice === 0) {
    does("restart")
    await at.restart()
  } else if (dice < 3) {
    does("delete")
    await deleteSome(at, lane, random)
  } else if (dice < 7) {
    does("come or go")
    if (lane === "rule") at.isServiceUp = !at.isServiceUp
    else if (lane === "bridge") return
    else if (at.clients.has(lane)) await at.leave(lane)
    else if ((await at.call("GET", "bans")).bans.every(({ value }) => value !== lane)) await at.connect(lane)
  } else if (at.changes.has(lane)) {
    does("undo")
    await at.undo(lane)
  } else {
    const [name, effect, make] = random.one(changes[lane])
    does(name)
    at.changes.set(lane, { effect, undo: await make(at) })
  }
}

/** The client gives its queue up, or the operator resends or discards its dead letters. */
const stepOfLetters = async (at: Installation, random: Random): Promise<void> => {
  const lane = random.one(["session", "group"] as const)
  const dice = random.below(30)
  if (dice > 5 || at.changes.has(lane)) return
  const what = dice === 0 ? "discard" : dice === 1 ? "resend" : "start clean"
  at.steps.push(`${lane}: ${what}, before message ${at.acknowledged.size}`)
  if (what === "resend") return resend(at, lane)
  if (what === "start clean") return at.leave(lane).then(() => at.subscribe(lane, true))
  for (const { id } of await entriesOf(at, lane)) {
    const { preview } = await at.call("DELETE", `dead-letters/${id}?dry_run=true`)
    at.confirm(lane, preview)
    await at.call("DELETE", `dead-letters/${id}?dry_run=false&as_of=${preview.as_of}`)
  }
}

/** What is in flight to the last member of a group becomes letters of that client. */
const entriesOf = async (at: Installation, lane: "session" | "group") =>
  (await at.call("GET", "dead-letters")).dead_letters
    .filter(({ receiver }) => receiver === lane || receiver === filters[lane])

const resend = async (at: Installation, lane: "session" | "group"): Promise<void> => {
  for (const { id } of await entriesOf(at, lane)) {
    for (let query = "";;) {
      const { next } = await at.call("POST", `dead-letters/${id}/resend${query}`)
      if (next === null) break
      query = `?after=${next}`
    }
  }
}

const drain = async (at: Installation): Promise<void> => {
  for (const lane of lanes) await at.undo(lane)
  await at.set({ "bridges.b.start": "automatic" })
  at.isServiceUp = true
  for (const lane of ["session", "group"] as const) if (!at.clients.has(lane)) await at.connect(lane)
  const isEmpty = ({ broker }: DurableBroker) =>
    [...broker.sessions.all()].every(({ pending }) => pending === 0) &&
    [...broker.services.groups.values()].every(({ subQueues }) => subQueues.size === 0)
  await eventually(`no message waits, after\n${at.steps.join("\n")}`, () => isEmpty(at.near) && isEmpty(at.far))
}

/** With seed 23, the access rules change while a message rule resumes a kept queue. */
it.each(hasManySeeds ? Array.from({ length: 60 }, (_, seed) => seed) : [0, 1, 2, 23])(
  "no change loses an acknowledged message that the operator was not told of, seed %i",
  async (seed) => {
    const at = new Installation()
    await withService(({ body }, response) => {
      if (at.isServiceUp) at.arrived.add(body)
      response.writeHead(at.isServiceUp ? 200 : 503).end()
    }, async (url) => {
      await at.start(url)
      const [random, ofLetters] = [new Random(seed), new Random(seed + 1_000)]
      for (let left = 80; left > 0; left--) {
        await step(at, random)
        await stepOfLetters(at, ofLetters)
      }
      await drain(at)
      for (const lane of ["session", "group"] as const) await resend(at, lane)
      await drain(at)
    })

    const steps = at.steps.join("\n")
    expect((await at.call("GET", "dead-letters")).dead_letters, steps).toEqual([])
    expect([...at.arrived].filter((one) => !at.acknowledged.has(one)), steps).toEqual([])
    const missing = [...at.acknowledged].filter(([one]) => !at.arrived.has(one))
    expect(missing.filter(([, { isDenied, mayBeDeleted }]) => !isDenied && !mayBeDeleted), steps).toEqual([])
    let beyondPreviews = 0
    for (const lane of lanes) {
      const ofLane = missing.map(([, message]) => message).filter((message) => message.lane === lane)
      expect(ofLane.filter(({ isDenied }) => !isDenied).length, `${lane}\n${steps}`)
        .toBeLessThanOrEqual(at.previewed[lane])
      beyondPreviews += Math.max(0, ofLane.length - at.previewed[lane])
    }
    expect(beyondPreviews, steps).toBeLessThanOrEqual(at.denied)
  }
)
