import { Effect } from "effect"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { basename, join } from "node:path"
import { onTestFinished } from "vitest"
import {
  clocksDiffer,
  linkRefused,
  memberAlone,
  memberBehind,
  memberDown,
  memberStopped,
  replicaKept,
  replicaMissing
} from "../../../../src/cluster/alerts.ts"
import { settingsDiffer } from "../../../../src/manage/config/alerts.ts"
import { watchIncomplete } from "../../../../src/features/devices/watches/alerts.ts"
import { awaitBatch } from "../../../../src/store/whenCommitted.ts"
import { storedMemberRecord } from "../../../../src/store/workers/storedMember.ts"
import { patch } from "../../../manage/config/calls.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { eventually } from "../../../support/eventually.ts"
import { fromToml } from "../../../support/fromToml.ts"
import type { InnerBroker } from "../../../support/innerBroker.ts"
import type { Cause, Scene } from "../Cause.ts"

/** The settings of members on socket files. */
const newCluster = (toml = "") => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-members-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const addressOf = (name: string) => `unix:${join(folder, `${name}.sock`)}`
  return (name: string, ...peers: ReadonlyArray<string>) =>
    fromToml(
      `http.enabled = false\nlisteners.ws.enabled = false\ncluster.peers = ${
        JSON.stringify(peers.map(addressOf))
      }\n${toml}`,
      {
        "node.name": `${name}@t`,
        "cluster.listen": addressOf(name),
        "cluster.max_backoff": "200ms"
      }
    )
}

const linked = ({ broker }: InnerBroker) =>
  eventually("the link is up", () => broker.clusteredNode?.introductions.details.has("b@t") === true)

const startPair = async ({ start, startOther }: Scene, toml = "") => {
  const member = newCluster(toml)
  const [a, b] = [await start(member("a")), await startOther(member("b", "a"))]
  await linked(a)
  return { a, b, restart: () => startOther(() => member("b", "a")(b.broker.currentSettings)) }
}

const replicated = ({ broker }: InnerBroker, name: string) =>
  eventually("the replica is current", () => broker.clusteredNode.storeReplicas.replicaOf(name)?.state === "current")

export const causes: ReadonlyArray<Cause> = [{
  kind: memberDown,
  cause: async (scene) => {
    const { b, restart } = await startPair(scene)
    // Without a goodbye, as after a crash.
    Object.assign(b.broker.clusteredNode?.membership ?? {}, { goAway: () => {} })
    await b.end()
    return { subject: "b@t", message: /^The link is down: /, end: restart }
  }
}, {
  kind: memberStopped,
  cause: async (scene) => {
    const { b, restart } = await startPair(scene)
    await Effect.runPromise(b.broker.shutdown)
    await b.end()
    return { subject: "b@t", message: /^The link is down: /, end: restart }
  }
}, {
  kind: replicaMissing,
  cause: async (scene) => {
    const { a, b, restart } = await startPair(scene)
    await replicated(a, "a@t")
    Object.assign(b.broker.clusteredNode?.membership ?? {}, { goAway: () => {} })
    await b.end()
    await eventually("the link is down", () => a.broker.clusteredNode.links.peers.size === 0)
    await scene.pass(6_000)
    return { subject: "a@t", message: /^b@t holds its replica, but takes no commits\./, end: restart }
  }
}, {
  kind: replicaKept,
  cause: async (scene) => {
    const { a, b } = await startPair(scene)
    await replicated(a, "b@t")
    await b.end()
    const { holder } = a.broker.clusteredNode.storeReplicas
    await Effect.runPromise(holder.setAside("b@t"))
    const [folder] = await Effect.runPromise(holder.listAside)
    await scene.pass(60_000)
    return {
      subject: basename(folder),
      message: /store export --data /,
      end: () => rmSync(folder, { recursive: true })
    }
  }
}, {
  kind: memberAlone,
  cause: async (scene) => {
    const { a, b } = await startPair(scene)
    await b.end()
    const { currentSettings: settings, services: { journal } } = a.broker
    // `emqttd store restore` leaves this mark.
    const { key, kind, value } = storedMemberRecord({ name: "a@t", epoch: 1, since: "restored" })
    await Effect.runPromise(awaitBatch(journal, journal.putRecord(kind, key, value)))
    await a.end()
    const alone = await scene.start((same) => ({ ...same, node: settings.node }))
    const end = async () => {
      await alone.end()
      await scene.start(() => ({ ...settings, channels: [] }))
    }
    return { message: /from a cluster with b@t/, end }
  }
}, {
  kind: watchIncomplete,
  cause: async (scene) => {
    const { b, restart } = await startPair(scene, `[watches.home]\ndevices = ["pump-*"]\noffline_for = "1d"`)
    await b.connect(5, { clientId: "pump-1", keepalive: 0 })
    await adminCall(b, "GET", "/api/v1/watches")
    await b.end()
    return { subject: "home", message: /cannot see 1 device of b@t/, end: restart }
  }
}, {
  kind: linkRefused,
  cause: async ({ pass, start, startOther }) => {
    const member = newCluster()
    const withOwnSettings = async () => {
      const alone = await startOther(fromToml("http.enabled = false\nlisteners.ws.enabled = false"))
      await patch(alone, { set: { "limits.message_rate": 100 } })
      await alone.end()
      return alone.broker.currentSettings
    }
    const [ofA, ofB] = [await withOwnSettings(), await withOwnSettings()]
    await start(() => member("a")(ofA))
    const b = await startOther(() => member("b", "a")(ofB))
    const end = async () => {
      await b.end()
      await pass(60 * 60_000)
    }
    return { subject: "b@t", message: /^The link is refused: .*prepare-join/, end }
  }
}, {
  kind: memberBehind,
  cause: async (scene) => {
    const member = newCluster()
    const behind = await scene.start((settings) => {
      const { cluster, node } = member("a")(settings).settings
      return { ...settings, cluster, node, auth_users: { ...settings.auth_users, maxUsers: 1 } }
    })
    const other = await scene.startOther(member("b", "a"))
    await linked(behind)
    await adminCall(other, "POST", "/api/v1/users/generate", { names: ["ann", "bob"] })
    const end = () => adminCall(other, "DELETE", "/api/v1/users/bob")
    return { subject: "users on a@t", message: /^It refuses changes of users .* its limit of 1\./, end }
  }
}, {
  kind: clocksDiffer,
  cause: async (scene) => {
    const { a } = await startPair(scene)
    // Both members have the system clock of this process.
    const options = a.broker.clusteredNode?.clocks["options"]
    const { read } = options
    options.read = () => ({ ...read(), system: read().system + 90_000 })
    await scene.pass(10_000)
    const end = () => {
      options.read = read
      return scene.pass(10_000)
    }
    return { subject: "clocks of a@t and b@t", message: /^The first is \d+ seconds ahead/, end }
  }
}, {
  kind: settingsDiffer,
  cause: async (scene) => {
    const { clusteredNode: { membership, routes, version } } = (await scene.start(newCluster()("a"))).broker
    // The store names a member that has not linked since the upgrade, and the node has run for a day.
    routes.members.expectMember("b@t")
    version.startedAt -= 86_400_000
    const end = () => membership.remove("b@t")
    return { subject: "version of the cluster", message: /^An upgrade is unfinished.* Upgrade and start b@t/, end }
  }
}]
