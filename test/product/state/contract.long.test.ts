// Runs every kind of state through every event, with real processes. All kinds share one node for an event. Only the
// outboxes have their own, because a second member would replace what the other kinds have lost.
import * as fs from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { stateKinds } from "../../../src/store/StoredState.ts"
import { faketime } from "../../cluster/net/NetFarm.ts"
import { onlyIf } from "../../support/applicable.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import { missingPostgres, PostgresDatabase } from "../../support/PostgresServer.ts"
import { isReleaseCheck } from "../../support/releaseCheck.ts"
import { canMount, SmallDisk } from "../../support/SmallDisk.ts"
import { handOvers } from "./handOvers.ts"
import { outcomes } from "./outcomes.ts"
import { probes } from "./probes.ts"
import { day, StateNode } from "./StateNode.ts"

const MiB = 1024 * 1024
const valuesOf = (kind) => [1, 2, 3].map((number) => `${kind}-value-${number}`)

const alerted = (node, pattern) =>
  eventually(`an alert says ${pattern}`, async () => pattern.test(await node.run("ctl", "alerts", "list")))

const withClock = (happen) => ({ column: "wrong clock", prepare: (node) => node.setClock(0), happen })

const runWithClock = (seconds, pattern) =>
  withClock(async (node) => {
    await node.stop()
    node.setClock(seconds)
    await node.start()
    await alerted(node, pattern)
    await node.stop()
    node.setClock(0)
    await node.start()
  })

const step = (seconds, pattern) =>
  withClock(async (node) => {
    node.setClock(seconds)
    await alerted(node, pattern)
    assert.lengthOf(node.process.stderr.match(/the system clock was set/g), 1)
    await node.restart()
  })

/** History takes 4 MiB first. `fill` runs until messages are refused, and the node restarts in that state. */
const withoutSpace = ({ fill, free, prepare }) => ({
  column: "full disk, `store.max_size`",
  engine: "sqlite",
  prepare: (node) => {
    node.settings["streams.video"] = { filters: ["video"] }
    prepare(node)
  },
  happen: async (node, kinds) => {
    const client = await node.connect("ballast")
    await client.subscribe("ballast", 1)
    for (let count = 0; count < 64; count++) await client.publish("video", Buffer.alloc(MiB / 16), { qos: 1 })
    await client.disconnect()
    const before = (await node.ctl("store", "status")).bytes
    await fill(node)
    await node.restart()
    await free(node)
    await eventually("messages are stored again", async () => await node.publish("video") === 0)
    const after = (await node.ctl("store", "status")).bytes
    for (const kind of kinds.filter((kind) => Object.values(outcomes[kind]).includes("oldest dropped"))) {
      assert.isBelow(after[kind], before[kind])
    }
  }
})

const untilRefused = (node) =>
  eventually("messages are refused", async () => await node.publish("ballast", Buffer.alloc(MiB / 4)) === 0x97)

const moveTo = async (node, database) => {
  await node.stop()
  node.data = join(node.folder, "other")
  if (database !== undefined) node.usePostgres(database)
}

const events = {
  "restart": { column: "restart, kill -9", happen: (node) => node.restart() },
  "kill -9": { column: "restart, kill -9", happen: (node) => node.restart("SIGKILL") },
  "a run in 1970": runWithClock(60 - Math.floor(Date.now() / 1000), /system clock.*not set/),
  "a run ten days behind": runWithClock(-10 * day, /system clock/),
  "a step forward": step(30 * day, /system clock.*set forward/),
  "a step back": step(-7_200, /system clock.*set back/),
  "a full disk": {
    needsMount: true,
    ...withoutSpace({
      prepare: (node) => {
        node.disk = new SmallDisk(64 * MiB)
        node.onClose.push(() => node.disk.remove())
        node.data = join(node.disk.directory, "data")
      },
      fill: (node) => {
        node.disk.keepFull()
        return untilRefused(node)
      },
      free: (node) => node.disk.free()
    })
  },
  "store.max_size": withoutSpace({
    // With the automatic capacity the ballast would give way (broker/storedQueues.long.test.ts).
    prepare: (node) => Object.assign(node.settings, { "store.max_size": "8MiB", "queue.capacity": 1_000 }),
    fill: untilRefused,
    free: (node) => node.ctl("sessions", "delete", "ballast")
  }),
  "a damaged row": {
    column: "damaged row",
    happen: async (node, kinds) => {
      // With PostgreSQL, the log is checkpointed into the rows at the next start. A stream rewrites its head at that
      // start.
      for (let left = node.database === undefined ? 0 : 2; left > 0; left--) await node.restart()
      await node.stop()
      for (const kind of kinds) node.damage(valuesOf(kind)[1])
      await node.start()
    }
  },
  "backup and restore": {
    column: "backup, export",
    happen: async (node) => {
      const file = join(node.folder, "backup")
      const dump = node.database?.dump("first") ?? await node.run("store", "backup", file)
      await moveTo(node, node.database && PostgresDatabase.create())
      if (node.database === undefined) await node.run("store", "restore", file)
      else node.database.load(dump)
      await node.start()
    }
  },
  "export and import": {
    column: "backup, export",
    happen: async (node) => {
      const file = join(node.folder, "export")
      await node.run("store", "export", file)
      await moveTo(node, node.database && PostgresDatabase.create())
      await node.run("store", "import", file)
      await node.start()
    }
  },
  ...handOvers
}

const run = async (node, event, kinds, expect) => {
  const outcomeOf = (kind) => outcomes[kind][event.column]
  const probeOf = {}
  for (const kind of kinds) probeOf[kind] = await probes[kind](node)
  await event.prepare?.(node)
  await node.start()
  for (const kind of kinds) await probeOf[kind].write(valuesOf(kind))
  const { bytes } = await node.ctl("store", "status")
  for (const kind of kinds) expect.soft(bytes[kind], `size of ${kind}`).toBeGreaterThan(0)
  await event.happen(node, kinds)

  const { locked, losses } = await node.ctl("store", "status")
  assert.strictEqual(locked, kinds.some((kind) => outcomeOf(kind).includes("locked")))
  if (locked) assert.strictEqual(await node.knock(), 0x88)
  if (losses.length > 0) await node.ctl("store", "accept-losses")
  for (const kind of kinds) {
    const [first, second, third] = valuesOf(kind)
    const outcome = outcomeOf(kind)
    const values = await probeOf[kind].read(valuesOf(kind))
    // A row of a stream may also have the neighbours of a message.
    const around = [first, "gap", third].filter((value) => value === "gap" || values.includes(value))
    const rest = outcome.includes("neighbours") ? [] : [first, third]
    const hasGivenWay = kind === "dead_letters" && outcome === "oldest dropped"
    const expected = hasGivenWay ? [] : outcome.includes("reported") ? rest : [first, second, third]
    expect.soft(values, kind).toEqual(outcome.includes("readers") ? around : expected)
  }
  losses.push(...(await node.ctl("store", "status")).losses)
  for (const kind of kinds) {
    const own = losses.filter((loss) => loss.kinds.includes(kind))
    const { subject } = probeOf[kind]
    expect.soft(own.length > 0, `a loss of ${kind}`).toBe(outcomeOf(kind).includes("reported"))
    if (own.length > 0 && subject !== undefined) expect.soft(own.map((loss) => loss.subject)).toContain(subject)
  }
}

const nodes = { "one node": stateKinds.filter((kind) => kind !== "outboxes"), "outboxes": ["outboxes"] }
/** CI runs an event of each column, and the release check runs all. */
const inCi = {
  sqlite: {
    "one node": ["kill -9", "a run in 1970", "a full disk", "a damaged row", "a leave"],
    outboxes: ["a damaged row"]
  },
  postgres: { "one node": ["export and import"], outboxes: [] }
}

describe.concurrent.for(["sqlite", "postgres"])("%s", (engine) => {
  for (const [name, event] of Object.entries(events)) {
    for (const [group, kinds] of Object.entries(nodes)) {
      if ((event.engine ?? engine) !== engine || (event.group ?? group) !== group) continue
      if (!isReleaseCheck && !inCi[engine][group].includes(name)) continue
      it(`${name}: ${group}`, onlyIf(canMount || !event.needsMount), async ({ expect, onTestFinished, skip }) => {
        if (engine === "postgres" && missingPostgres !== undefined) skip(missingPostgres)
        if (event.column === "wrong clock" && faketime === undefined) skip("libfaketime is missing")
        const node = new StateNode()
        onTestFinished(async ({ task }) => {
          if (task.result?.state === "fail") console.error(node.process?.stderr)
          await node.close()
        })
        if (engine === "postgres") node.usePostgres(PostgresDatabase.create())
        await run(node, event, kinds, expect)
      })
    }
  }
})

it("the manual shows the same table", () => {
  const rows = fs.readFileSync(join(projectRoot, "docs/reference/store.md"), "utf8").split("\n")
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()))
  const cellsOf = (name) => rows.find(([first]) => first === name)?.slice(2)
  assert.deepStrictEqual(cellsOf("kind of state"), [...new Set(Object.values(events).map(({ column }) => column))])
  for (const kind of stateKinds) assert.deepStrictEqual(cellsOf(`\`${kind}\``), Object.values(outcomes[kind]), kind)
})
