// Scripted runs in which dead letters go to another node during a failure. scenarios.ts plays them.
import assert from "node:assert/strict"
import { Effect } from "effect"
import { DeadLettersService } from "../../../src/features/deadLetters/DeadLettersService.ts"
import { handlers } from "../../../src/features/deadLetters/handlers.ts"
import { ctlPrincipal, CurrentPrincipal } from "../../../src/manage/Principal.ts"
import type { Client } from "./Client.ts"
import type { Machine } from "./Machine.ts"
import type { Stage } from "./Stage.ts"
import { storedIn } from "./storedDeliveries.ts"

const payloads = Array.from({ length: 6 }, (_, index) => `job0#${index}`)
const exactlyOnce = payloads.filter((_, index) => index % 2 === 0)
const mostSteps = 60

/** Leaves the messages as dead letters on a, and the client's new session on `home`. The client is away. */
const missAll = async (stage: Stage, id: string, home: Machine): Promise<Client> => {
  const { a, world } = stage
  const client = Object.assign(stage.client(id), { topicFilter: id })
  await stage.visit(client, a, 300)
  client.leave("disconnect")
  const publisher = stage.client("pub0")
  await stage.visit(publisher, a, 300)
  for (const payload of payloads) publisher.publish(id, payload, exactlyOnce.includes(payload) ? 2 : 1)
  await world.advance(300)
  publisher.leave("disconnect")
  for (const [machine, cleanStart] of [[a, true], [home, false]] as const) {
    client.terms = { ...client.terms, cleanStart }
    await stage.visit(client, machine, 500)
  }
  client.leave("disconnect")
  await world.advance(300)
  assert.deepEqual(lettersOn([a], client), payloads)
  return client
}

const lettersOn = (machines: ReadonlyArray<Machine>, { id }: Client): ReadonlyArray<string> =>
  machines.flatMap(({ disk }) => storedIn(disk.content))
    .flatMap(({ receiver, row, tail }) => row.deadLetters && receiver === id ? tail.slice(-payloads[0].length) : [])

/** Like `emqttd ctl dead-letters resend`, for all letters of the client on this machine. */
const resend = (machine: Machine, client: Client, done = () => {}): void => {
  const { broker } = machine
  const entries = [...broker.extensions.get(DeadLettersService).letters.entries.values()]
    .filter(({ addressee }) => addressee.receiver === client.id)
  const all = Effect.forEach(entries, ({ id }) => Effect.ignore(handlers(broker).resend({ params: { id }, query: {} })))
  machine.run(Effect.provideService(all, CurrentPrincipal, ctlPrincipal), done)
}

/** The operator resends what is left, without the letters in doubt. Only those may stay. */
const expectRecovery = async (stage: Stage, client: Client, machines: ReadonlyArray<Machine>): Promise<void> => {
  for (const machine of machines) {
    resend(machine, client)
    await stage.world.advance(500)
  }
  await stage.visit(client, stage.b, 1_500)
  client.leave("disconnect")
  const [got, left] = [client.received.map(({ payload }) => payload), lettersOn(machines, client)]
  const text = `${client.id} has got [${got}], and its letters are [${left}]`
  assert.ok(payloads.every((one) => got.includes(one) || left.includes(one)), text)
  assert.ok(left.every((one) => exactlyOnce.includes(one)), text)
  assert.ok(exactlyOnce.every((one) => got.indexOf(one) === got.lastIndexOf(one)), text)
}

/** Calls `run` after this many commits and frames. The returned function stops the count, and says if it got there. */
const atStep = ({ machines, world }: Stage, step: number, run: () => void): () => boolean => {
  const count = () => void (--step === 0 && world.after(0, run))
  const undo = machines.flatMap(({ broker, disk: { content } }) => {
    const { links } = broker.clusteredNode
    const [{ send }, { write }] = [links, content]
    links.send = (...given) => (count(), send.apply(links, given))
    content.write = (...given) => (count(), write.apply(content, given))
    return () => [links.send, content.write] = [send, write]
  })
  return () => {
    for (const one of undo) one()
    return step <= 0
  }
}

/** Each round has a new client, and the crash comes one step later, until the resend ends before it. */
const crashDuringResend = async (stage: Stage, victim: Machine): Promise<void> => {
  const { a, b, machines, world } = stage
  for (let step = 1, hasCrashed = true; hasCrashed; step++) {
    assert.ok(step <= mostSteps, "the resend does not end")
    const client = await missAll(stage, `sub${step}`, b)
    const stop = atStep(stage, step, () => world.chance(0.5) ? victim.kill() : victim.losePower())
    resend(a, client, stop)
    await world.advance(1_000)
    hasCrashed = stop()
    if (hasCrashed) victim.start()
    else assert.deepEqual(lettersOn([a], client), [])
    await world.advance(12_000)
    await expectRecovery(stage, client, machines)
  }
}

const leave = async (stage: Stage, failure?: "leaver" | "receiver"): Promise<void> => {
  const { a, b, c, world } = stage
  const client = await missAll(stage, "sub0", b)
  let hasLeft = false
  const begin = () => a.leave([], () => hasLeft = true)
  const { links } = a.broker.clusteredNode
  const { send } = links
  links.send = (peer, kind, body) => {
    if (failure !== undefined && Buffer.from(body).includes("clean_start")) {
      const victim = failure === "leaver" ? a : stage[peer]
      links.send = send
      world.after(world.spread(0.1, 10), () => {
        victim.kill()
        world.after(1_000, () => victim.start(() => victim === a && begin()))
      })
    }
    return send(peer, kind, body)
  }
  begin()
  for (let seconds = 0; seconds < 120 && !hasLeft; seconds++) await world.advance(1_000)
  assert.ok(hasLeft)
  await world.advance(10_000)
  assert.equal(links.send === send, failure !== undefined)
  assert.deepEqual([...new Set(lettersOn([b, c], client))].sort(), payloads)
  await expectRecovery(stage, client, [b, c])
  if (failure === undefined) assert.deepEqual(client.received.map(({ payload }) => payload), payloads)
}

/** c keeps messages for the session on a. Before they arrive, the session moves to b and expires there. */
const relayAfterExpiry = async (stage: Stage): Promise<void> => {
  const { a, b, c, machines, network, world } = stage
  const client = Object.assign(stage.client("sub0"), { topicFilter: "sub0" })
  client.terms = { ...client.terms, expirySeconds: 3 }
  await stage.visit(client, a)
  const publisher = stage.client("pub0")
  await stage.visit(publisher, c)
  const heal = network.cut([["a", "c"], ["c", "a"], ["b", "c"], ["c", "b"]])
  await world.advance(10_000)
  await stage.visit(client, b, 3_000)
  client.leave("disconnect")
  for (const payload of payloads) publisher.publish(client.id, payload, 1)
  await world.advance(6_000)
  heal()
  await world.advance(30_000)
  assert.deepEqual([...new Set(lettersOn(machines, client))].sort(), payloads)
}

export const letterScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "messages that a former node relays to an expired session become dead letters": relayAfterExpiry,
  "a resend loses no dead letter and repeats no QoS 2 message when the letters' node crashes": (stage) =>
    crashDuringResend(stage, stage.a),
  "a resend loses no dead letter and repeats no QoS 2 message when the session's node crashes": (stage) =>
    crashDuringResend(stage, stage.b),
  "a leave moves the dead letters": (stage) => leave(stage),
  "a leave moves the dead letters when the leaver crashes": (stage) => leave(stage, "leaver"),
  "a leave moves the dead letters when their receiver crashes": (stage) => leave(stage, "receiver")
}
