// The events in which the state of a node moves into another store. The test then reads from that store. Outboxes for an
// absent member cannot move: the operation has to say so, and the test reads from the former store.
import * as fs from "node:fs"
import { join } from "node:path"
import { assert, expect } from "vitest"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { untilStoresKnown } from "../../support/untilStoresKnown.ts"
import { StateNode } from "./StateNode.ts"

const column = "leave, adoption, fewer workers"
const waitingOutbox = /outboxes\W+3\W.*they wait for other@test/

const inCluster = (settings) => async (node) => {
  node.settings["cluster.listen"] ??= `127.0.0.1:${await freePort()}`
  Object.assign(node.settings, { "node.name": "own@test", "http.enabled": false, ...settings })
}

const startReceiver = async (node) => {
  const receiver = new StateNode()
  node.onClose.push(() => receiver.close())
  Object.assign(receiver.settings, node.settings, {
    "node.name": "receiver@test",
    "cluster.listen": `127.0.0.1:${await freePort()}`,
    "cluster.peers": [node.settings["cluster.listen"]]
  })
  if (node.database !== undefined) receiver.usePostgres(node.database, "second")
  await receiver.start()
  await eventually(
    "the receiver is known",
    async () => !(await node.run("ctl", "cluster", "leave", "--dry-run")).match(/no other member stays|has no link/)
  )
  return receiver
}

/** The kill shows that the receiver has committed everything. */
const goOnAs = async (node, receiver) => {
  await Promise.all([node.stop("SIGKILL"), receiver.stop("SIGKILL")])
  Object.assign(node.settings, receiver.settings, { "cluster.peers": [] })
  node.data = receiver.data
  await node.start()
}

const moveStore = (from, to) => {
  fs.mkdirSync(to, { recursive: true, mode: 0o700 })
  fs.renameSync(join(from, "store.sqlite"), join(to, "store.sqlite"))
}

export const handOvers = {
  "a leave": {
    column,
    prepare: inCluster(),
    happen: async (node, kinds) => {
      const receiver = await startReceiver(node)
      const plan = (await node.ctl("cluster", "leave", "--dry-run")).kinds
      for (const kind of kinds) {
        const { count, lost } = plan.find((one) => one.kind === kind)
        assert.deepStrictEqual([count >= 2, lost], [true, kind === "outboxes"], kind)
      }
      if (kinds.includes("outboxes")) {
        return expect(node.run("ctl", "cluster", "leave")).rejects.toThrow(waitingOutbox)
      }
      assert.deepStrictEqual(await node.ctl("cluster", "leave"), { left: true, left_behind: [] })
      await goOnAs(node, receiver)
    }
  },
  "an adoption": {
    column,
    engine: "postgres",
    prepare: inCluster({ "cluster.ownership": "gossip", "cluster.adopt_after": "2s" }),
    happen: async (node, kinds) => {
      const receiver = await startReceiver(node)
      await untilStoresKnown(receiver.settings["store.url"], 2)
      await node.stop("SIGKILL")
      await receiver.process.told(/member (not )?adopted/)
      assert.match(receiver.process.stderr, kinds.includes("outboxes") ? waitingOutbox : /member adopted/)
      await (kinds.includes("outboxes") ? node.start() : goOnAs(node, receiver))
    }
  },
  "an adoption by a new node": {
    column,
    engine: "postgres",
    // The peer of the outboxes has no lease.
    group: "one node",
    prepare: inCluster({ "cluster.ownership": "database" }),
    happen: async (node) => {
      await node.stop()
      node.data = join(node.folder, "other")
      node.settings["node.name"] = "receiver@test"
      await node.start()
      await node.process.told(/member adopted/)
      await node.restart("SIGKILL")
    }
  },
  "fewer workers": {
    column,
    engine: "sqlite",
    happen: async (node, kinds) => {
      await node.stop()
      moveStore(node.data, join(node.data, "worker-2"))
      node.settings["node.name"] = "receiver@test"
      await node.start()
      assert.match(node.process.stderr, kinds.includes("outboxes") ? waitingOutbox : /former worker is taken over/)
      if (!kinds.includes("outboxes")) return
      await node.stop()
      moveStore(join(node.data, "worker-2"), node.data)
      node.settings["node.name"] = "own@test"
      await node.start()
    }
  }
}
