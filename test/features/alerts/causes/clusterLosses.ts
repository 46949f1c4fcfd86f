import { assert } from "@effect/vitest"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import {
  clusterTrouble,
  forwardLost,
  forwardSkipped,
  memberDataLost,
  outboxFull,
  storeAdopted
} from "../../../../src/cluster/alerts.ts"
import { FrameKind } from "../../../../src/cluster/Bus.ts"
import { Refusal } from "../../../../src/cluster/links/handshake.ts"
import type { Settings } from "../../../../src/config/Settings.ts"
import { Message } from "../../../../src/mqtt/Message.ts"
import { moveIncomplete, sessionReplaced } from "../../../../src/broker/session/alerts.ts"
import { eventually } from "../../../support/eventually.ts"
import type { InnerBroker } from "../../../support/innerBroker.ts"
import type { Cause, Scene } from "../Cause.ts"
import { publish } from "../losing.ts"

const members = (cluster: Partial<Settings["cluster"]>) => {
  const directory = mkdtempSync(join(tmpdir(), "emqttd-nodes-"))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const addressOf = (name: string) => `unix:${join(directory, name)}`
  return (name: string) => (settings: Settings): Settings => ({
    ...settings,
    node: { ...settings.node, name },
    cluster: {
      ...settings.cluster,
      listen: addressOf(name),
      peers: ["a", "b"].map(addressOf),
      maxBackoffMillis: 200,
      suspicionTimeoutMillis: 500,
      probeIntervalMillis: 200,
      probeTimeoutMillis: 100,
      ...cluster
    }
  })
}

const membershipOf = ({ broker }: InnerBroker) => broker.clusteredNode?.membership ?? assert.fail("no cluster")

/** Returns the node "a". The node "b" has died with a subscriber of "t". */
const withDeadPeer = async (
  { start, startOther }: Scene,
  clean: boolean,
  cluster = {},
  inFlight = 0
): Promise<InnerBroker> => {
  const member = members(cluster)
  const [a, b] = await Promise.all([start(member("a")), startOther(member("b"))])
  await eventually("they have met", () => membershipOf(a).status("b") === "alive")
  await (await b.connect(4, { clientId: "reader", clean })).subscribe("t", 1)
  // SUBACK waits for the other nodes only for a limited time.
  const { router, scheduler: { now } } = a.broker.services
  const probe = Message.make({ topic: "t", payload: "", qos: 0, retain: false, publisher: "", properties: null, now })
  await eventually("a has the route", () => router.remote.publish(probe, false, 0).receivers > 0)
  // The end of the broker's scope would disconnect the client first, and withdraw its route.
  const { links } = a.broker.clusteredNode ?? assert.fail("no cluster")
  if (inFlight > 0) {
    const send = links.send.bind(links)
    links.send = (peer, kind, ...rest) => kind === FrameKind.Messages || send(peer, kind, ...rest)
    const publisher = await a.connect(5)
    for (let messageId = 1; messageId <= inFlight; messageId++) {
      publisher.send({ cmd: "publish", topic: "t", payload: "", qos: 1, retain: false, dup: false, messageId })
    }
    await eventually("they have arrived", () => a.broker.counters.messages_received_qos1_total === inFlight)
  }
  Object.assign(links.options, { admits: () => Refusal.Full })
  links.drop("b", "cut")
  await b.end()
  await eventually("b is dead", () => membershipOf(a).status("b") === "dead")
  return a
}

export const causes: ReadonlyArray<Cause> = [{
  kind: outboxFull,
  cause: async (scene) => {
    await publish(await withDeadPeer(scene, false, { outboxMessages: 10 }), 25)
    return { subject: "b", count: 15 }
  }
}, {
  kind: forwardLost,
  cause: async (scene) => {
    const a = await withDeadPeer(scene, false)
    await publish(a, 3)
    a.broker.clusteredNode?.cluster.post(() => membershipOf(a).remove("b"))
    return { subject: "b", count: 3, message: /another node was removed/ }
  }
}, {
  kind: forwardLost,
  name: "on their way when it dies",
  cause: async (scene) => {
    await withDeadPeer(scene, true, {}, 3)
    return { subject: "b", count: 3 }
  }
}, {
  kind: forwardSkipped,
  cause: async (scene) => {
    await publish(await withDeadPeer(scene, true), 3)
    return { subject: "b", count: 3 }
  }
}, {
  kind: memberDataLost,
  cause: async (scene) => {
    const a = await withDeadPeer(scene, true)
    membershipOf(a).setHasStore("b", false)
    const member = membershipOf(a).table.get("b") ?? assert.fail("no member")
    member.since -= a.broker.services.settings.cluster.forgetAfterMillis
    return { subject: "b" }
  }
}, {
  kind: storeAdopted,
  cause: async ({ start }) => {
    const { broker } = await start(members({})("a"))
    const folder = join(broker.currentSettings.node.dataDir, "adopted-2030-01-01T00-00-00.000Z")
    mkdirSync(folder)
    writeFileSync(join(folder, "store.sqlite"), "")
    return { subject: folder, end: () => rmSync(folder, { recursive: true }) }
  }
}, {
  kind: moveIncomplete,
  cause: async ({ start, startOther }) => {
    const member = members({})
    const [a, b] = await Promise.all([start(member("a")), startOther(member("b"))])
    await eventually("they have met", () => membershipOf(a).status("b") === "alive")
    const reader = await b.connect(4, { clientId: "reader", clean: false })
    await reader.subscribe("t", 1)
    await reader.disconnect()
    await publish(b, 1_030)
    const { reconciler, takeover } = a.broker.clusteredNode
    takeover.arrivals.budget.request(Infinity, () => {})
    await a.connect(4, { clientId: "reader", clean: false })
    await b.end()
    await eventually("the move has failed", () => !a.session("reader").movedMessages.awaitsNode)
    // All members have been present for the time of a deduplication window.
    for (const owner of reconciler.windows.owners.keys()) reconciler.windows.owners.set(owner, 0)
    reconciler.windows.endOld()
    return { subject: "reader", count: 6, message: /b has lost its store/ }
  }
}, {
  kind: sessionReplaced,
  cause: async (scene) => {
    const a = await withDeadPeer(scene, false, { restartTimeoutMillis: 0 })
    await a.connect(4, { clientId: "reader", clean: false })
    return { subject: "b" }
  }
}, {
  kind: clusterTrouble,
  cause: async ({ start, startOther }) => {
    const member = members({})
    const [, b] = await Promise.all([start(member("a")), startOther(member("b"))])
    const { links } = b.broker.clusteredNode ?? assert.fail("no cluster")
    await eventually("an invalid frame is sent", () => links.send("a", FrameKind.Messages, Buffer.from([255])))
    return { subject: "b", message: /invalid frame/ }
  }
}]
