import { Effect } from "effect"
import { mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { reloadFailed, settingsNotApplied, settingsNotInForce } from "../../../../src/manage/config/alerts.ts"
import { upgradeStepOpen } from "../../../../src/manage/upgrade/alerts.ts"
import { asOfEarlierRelease } from "../../../app/upgrade/asOfEarlierRelease.ts"
import { patch } from "../../../manage/config/calls.ts"
import { fromToml } from "../../../support/fromToml.ts"
import type { Cause, Scene } from "../Cause.ts"

const withFile = (toml: string) => fromToml(`http.enabled = false\nlisteners.ws.enabled = false\n${toml}`)

/** Returns a function that changes the file of the broker and reloads it. */
const startWithFile = async ({ start, withChannel }: Scene) => {
  const { broker } = await start(withFile(""))
  return (toml: string) =>
    Effect.runPromise(broker.nodeSettings.reload(withChannel(withFile(toml)(broker.currentSettings))))
}

export const causes: ReadonlyArray<Cause> = [{
  kind: reloadFailed,
  cause: async (scene) => {
    const reload = await startWithFile(scene)
    await reload(`authorization.sources = [{ type = "toml", path = "missing.toml" }]`)
    return { message: /^The last reload has failed: .*missing\.toml/, end: () => reload("") }
  }
}, {
  kind: settingsNotInForce,
  cause: async (scene) => {
    const reload = await startWithFile(scene)
    await reload("router.topic_cache = 700")
    return { message: /^These changes wait for a restart: router\.topic_cache/, end: () => reload("") }
  }
}, {
  kind: settingsNotApplied,
  cause: async ({ start, startOther }) => {
    const first = await startOther(withFile(""))
    const folder = join(first.broker.currentSettings.node.dataDir, "files")
    const addFile = () => writeFileSync(join(folder, "acl"), "topic read a/#\n")
    mkdirSync(folder, { recursive: true })
    addFile()
    await patch(first, { set: { "authorization.sources": "mosquitto:acl" } })
    await first.end()
    rmSync(join(folder, "acl"))
    const { broker } = await start(() => withFile("")(first.broker.currentSettings))
    const end = () => {
      addFile()
      return Effect.runPromise(broker.nodeSettings.applyLatest())
    }
    return { message: /^It has not applied revision 1: .*no such file/, end }
  }
}, {
  kind: upgradeStepOpen,
  cause: async ({ start, startOther }) => {
    const mounted = withFile(`listeners.tcp.mountpoint = "devices/%c/"`)
    const first = await startOther(mounted)
    await (await first.connect(4)).publish("state", "on", { qos: 1, retain: true })
    await first.end()
    asOfEarlierRelease(first.broker.currentSettings.node.dataDir)
    const node = await start(() => mounted(first.broker.currentSettings))
    const end = () => patch(node, { set: { "listeners.tcp.mount_response_topic": true } })
    return { subject: "mounted_response_topics", message: /listeners\.tcp\.mount_response_topic = true/, end }
  }
}]
