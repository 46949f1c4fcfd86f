// Plays the table "Events and their alerts" of docs/reference/cluster.md with real nodes, in both modes. A story is
// some events on one cluster. CI has one, in which no delay of an alert has to pass.
import { assert, describe, it } from "@effect/vitest"
import mqtt from "mqtt"
import * as fs from "node:fs"
import * as path from "node:path"
import { storeVersion } from "../../../src/store/storeVersion.ts"
import { run } from "../../cli/EmqttdProcess.ts"
import { openInbox } from "../../features/alerts/channels/Inbox.ts"
import { onlyIf } from "../../support/applicable.ts"
import { eventually } from "../../support/eventually.ts"
import { missingHaProxy } from "../../support/HaProxy.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { isReleaseCheck } from "../../support/releaseCheck.ts"
import { canMount, SmallDisk } from "../../support/SmallDisk.ts"
import { sharing } from "../failover/failoverCase.ts"
import type { Service } from "../failover/Service.ts"
import { Life, type Mode, table } from "./Life.ts"

interface Scene {
  readonly life: Life
  readonly mode: Mode
  readonly a: Service
  readonly b: Service
  readonly c: Service
  readonly spare: Service
  readonly database: PostgresServer | undefined
  disk?: SmallDisk
}

interface Story {
  readonly name: string
  readonly inCi?: Mode
  readonly applies?: boolean
  /** `make test-upgrade` runs it. */
  readonly isUpgrade?: true
  /** Runs before the nodes start. */
  readonly prepare?: (scene: Scene) => void
  readonly events: Readonly<Record<string, (scene: Scene) => Promise<unknown>>>
}

const former = process.env["FORMER"]
const patience = { patienceMillis: 240_000, pauseMillis: 250 }

const restart = async (life: Life, node: Service, signal: "SIGTERM" | "SIGKILL", meanwhile = () => {}) => {
  await life.briefly(signal === "SIGKILL" ? "member_down" : "member_stopped", async () => {
    await node.stop(signal)
    meanwhile()
    await life.start(node)
  })
  await life.served()
}

const roll = async ({ life }: Scene) => {
  for (const node of life.running) await restart(life, node, "SIGTERM")
}

const stopAll = (life: Life) => Promise.all(life.running.map((node) => node.stop("SIGTERM")))

const logged = (node: Service, message: string) => eventually(message, () => node.count(message) > 0, patience)

/** A new cluster migrates its stores when its version has risen. An outage meanwhile also raises `store_trouble`. */
const untilMigrated = async (database: PostgresServer) => {
  const schemas = database.query("SELECT schemaname FROM pg_tables WHERE tablename = 'highest'").split("\n")
  const isMigrated = (schema: string) => database.query(`SELECT version FROM "${schema}".highest`) === `${storeVersion}`
  await eventually("all stores are migrated", () => schemas.every(isMigrated), patience)
}

const lose = async ({ a, b, c, mode }: Scene) => {
  await c.stop("SIGKILL")
  if (mode === "gossip") return
  await eventually("the adoption", () => [a, b].some((node) => node.count("cluster: member adopted") > 0), patience)
}

const stories: ReadonlyArray<Story> = [{
  name: "growing and shrinking",
  events: {
    "A node joins": ({ life, spare }) => life.start(spare),
    "A node leaves": async ({ c }) => {
      await c.ctl("cluster", "leave")
      await c.stop("SIGTERM")
    }
  }
}, {
  name: "maintenance",
  inCi: "database",
  events: {
    "A node is stopped, and stays away": async ({ a, b, c, mode }) => {
      await c.stop("SIGTERM")
      if (mode === "gossip") return
      await eventually("the adoption", () => [a, b].some((node) => node.count("cluster: member adopted") > 0), patience)
    },
    "The stopped node starts again": ({ c, life }) => life.start(c)
  }
}, {
  name: "restarts",
  events: {
    "A rolling restart": roll,
    "All nodes stop and start": ({ a, b, c, life }) =>
      life.briefly("member_down", () => stopAll(life).then(() => life.start(a, b, c))),
    "A node crashes, and is back within 30 s": ({ b, life }) => restart(life, b, "SIGKILL"),
    "A node freezes, and continues within 30 s": ({ a, b, life }) =>
      life.briefly("member_down", async () => {
        b.signal("SIGSTOP")
        await eventually("a has given the link up", () => !a.hasLinkTo(b), patience)
        b.signal("SIGCONT")
        await life.linked()
      })
  }
}, {
  name: "upgrade",
  applies: former !== undefined,
  isUpgrade: true,
  prepare: ({ life }) => life.setup = { ...life.setup, executable: former },
  events: {
    "A rolling upgrade": (scene) => {
      scene.life.setup = { ...scene.life.setup, executable: undefined }
      return roll(scene)
    }
  }
}, {
  name: "replacement",
  events: {
    "A node is lost": lose,
    "Another node restarts meanwhile": ({ b, life }) => restart(life, b, "SIGTERM"),
    "A new node replaces the lost one": ({ life, spare }) => life.start(spare)
  }
}, {
  name: "removal",
  events: { "A node is lost": lose, "You remove the lost node": ({ a }) => a.ctl("cluster", "remove", "c@test") }
}, {
  name: "lost disk",
  events: {
    "A node returns with an empty disk": async ({ a, b, c, life }) => {
      await c.ctl("tenants", "add", "acme")
      assert.isTrue((await life.ctl(a, "usage", "list")).complete)
      await restart(life, c, "SIGKILL", () => fs.rmSync(c.data, { recursive: true }))
      for (const node of [a, b, c]) {
        const isRight = async () => (await life.ctl(node, "usage", "list")).complete
        await eventually("the usage is complete", isRight, patience)
      }
    }
  }
}, {
  name: "restore",
  events: {
    "All nodes are restored from a backup": async ({ a, b, c, life }) => {
      const backup = path.join(life.directory, "backup")
      await a.ctl("cluster", "backup", backup)
      await life.briefly("member_down", async () => {
        await stopAll(life)
        for (const { data, name } of [a, b, c]) {
          fs.rmSync(data, { recursive: true })
          const file = path.join(backup, `${name}@test.sqlite`)
          assert.strictEqual((await run(["store", "restore", file, "--config", `${data}.toml`])).code, 0)
        }
        await life.start(a, b, c)
      })
    }
  }
}, {
  name: "full disk",
  applies: canMount,
  prepare: (scene) => {
    const { c, life } = scene
    scene.disk = new SmallDisk(64 * 2 ** 20)
    fs.symlinkSync(scene.disk.directory, c.data)
    // A shorter time would find the device anew while the channel still holds the end of its alert back.
    life.tables = `[watches.plant]\ndevices = ["pump-*"]\noffline_for = "100s"\n`
  },
  events: {
    "A watched device is gone": async ({ c, disk, life }) => {
      // HAProxy takes the nodes in turn.
      const isOnC = async (id: string) => (await c.ctl("clients", "list")).includes(id)
      for (let index = 0;; index++) {
        const device = await life.addDevice(`pump-${index}`)
        if (!await isOnC(`pump-${index}`)) continue
        await device.endAsync()
        break
      }
      // So the store of the node never learns that the device is late.
      disk?.keepFull()
      life.allow("store_full", "store_failing", "store_nearly_full", "disk_nearly_full")
    },
    "Its node crashes on a full disk, and returns": async ({ c, disk, life }) => {
      await restart(life, c, "SIGKILL", () => disk?.free())
    }
  }
}, {
  name: "outage of the database",
  events: {
    "The database is down": async ({ database, life }) => {
      await untilMigrated(database!)
      database?.pause()
      for (const node of life.running) await logged(node, "cluster: the lease of this node has run out")
      const readiness = ({ httpPort }: Service) => fetch(`http://127.0.0.1:${httpPort}/readyz`)
      await eventually("all nodes are ready", async () => {
        const isFailing = async (node: Service) =>
          (await life.alertsOf(node)).some(({ kind }) => kind === "store_failing")
        for (const node of life.running) if (!await isFailing(node) || !(await readiness(node)).ok) return false
        return true
      }, patience)
      await life.linked()
      const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${life.proxy.port}`, { reconnectPeriod: 0 })
      await client.subscribeAsync("news")
      const received = new Promise((resolve) => client.once("message", resolve))
      await client.publishAsync("news", "a clean client gets through")
      await received
      await client.endAsync()
    },
    "The database is back": async ({ database, life }) => {
      database?.resume()
      await life.linked()
    }
  }
}]

it("each event of the table is in a story", () => {
  assert.sameMembers([...new Set(stories.flatMap(({ events }) => Object.keys(events)))], [...table.keys()])
})

for (const mode of ["gossip", "database"] as const) {
  const missing = missingHaProxy ?? (mode === "database" ? missingPostgres : undefined)
  describe.skipIf(missing !== undefined).concurrent(`${mode} ${missing ?? ""}`, () => {
    for (const { applies = true, events, inCi, isUpgrade = false, name, prepare } of stories) {
      if (Object.keys(events).some((event) => table.get(event)?.[mode] === "")) continue
      it(
        name,
        { ...onlyIf(applies && (isReleaseCheck || isUpgrade || inCi === mode)), concurrent: false, timeout: 1_200_000 },
        async ({ onTestFinished }) => {
          const database = mode === "database" ? PostgresServer.start() : undefined
          onTestFinished(() => database?.stop())
          const life = await Life.make(
            mode,
            database === undefined ? {} : sharing(database),
            await openInbox(onTestFinished)
          )
          const [a, b, c, spare] = life.nodes
          const scene: Scene = { a, b, c, database, life, mode, spare }
          try {
            prepare?.(scene)
            await life.begin()
            for (const [event, cause] of Object.entries(events)) {
              await cause(scene)
              await life.expect(event)
            }
          } catch (error) {
            const warnings = life.nodes.flatMap(({ logLines }) => logLines).filter((line) =>
              /level=(?:warn|error)/.test(line)
            )
            console.error(warnings.filter((line) => !line.includes("kept all others waiting")).sort().join("\n"))
            throw error
          } finally {
            await life.close()
            scene.disk?.remove()
          }
        }
      )
    }
  })
}
