// Scripted runs in which a session with `queue.latest_only` moves. scenarios.ts plays them.
import assert from "node:assert/strict"
import type { Stage } from "./Stage.ts"

/** More than the first page of a move. */
const rooms = 1_500

/** Leaves a session on a that has the setpoints of two rounds. */
const fillQueue = async (stage: Stage) => {
  const { a, c, machines, world } = stage
  a.site.flags = { ...a.site.flags, "queue.latest_only": "set/#" }
  for (const machine of machines) await stage.restart(machine)
  await world.advance(10_000)
  const device = Object.assign(stage.client(), { topicFilter: "set/#" })
  await stage.visit(device, a)
  device.leave("disconnect")
  const backend = stage.client("pub0")
  await stage.visit(backend, c)
  const publishRound = async (round: number) => {
    for (let room = 0; room < rooms; room++) backend.publish(`set/${room}`, `${room}=${round}`, 1)
    for (let steps = 0; !backend.isIdle; steps++) {
      assert.ok(steps < 2_000, "the setpoints are acknowledged")
      await world.advance(20)
    }
  }
  await publishRound(1)
  await publishRound(2)
  const received = () => device.received.map(({ payload }) => payload)
  return { device, publishRound, received }
}

const round = (number: number) => Array.from({ length: rooms }, (_, room) => `${room}=${number}`)

export const latestScenarios: Record<string, (stage: Stage) => Promise<void>> = {
  "a long queue has only the latest setpoints after a crash and a move": async (stage) => {
    const { device, publishRound, received } = await fillQueue(stage)
    await stage.restart(stage.a)
    await stage.world.advance(5_000)
    await publishRound(3)
    await stage.world.advance(1_000)
    await stage.visit(device, stage.b, 20_000)
    assert.deepEqual(received(), round(3))
  },

  "a device ends with the latest setpoints if they come while its long queue moves": async (stage) => {
    const { device, publishRound, received } = await fillQueue(stage)
    await stage.visit(device, stage.b, 0)
    await publishRound(3)
    await stage.world.advance(20_000)
    const all = received()
    assert.equal(new Set(all).size, all.length)
    assert.ok(!all.some((one) => one.endsWith("=1")))
    const last = new Map(all.map((one) => [one.split("=")[0], one]))
    assert.deepEqual([...last.values()].sort(), round(3).sort())
  }
}
