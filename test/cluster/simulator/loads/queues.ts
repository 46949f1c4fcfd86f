// A historian sleeps while a camera fills its queue, and wakes on any node just before a fault. So the fault meets the
// pages of a long move. In some runs the queue is full, and drops its oldest messages.
import { moveIncomplete, queueFull } from "../../../../src/broker/session/alerts.ts"
import { checkMessages, checkSession, type Finding } from "../check.ts"
import { scaleDown } from "../platform.ts"
import type { Run } from "../Run.ts"
import type { Load } from "./Load.ts"

/** Only the large messages of the camera reach this limit. */
const maxBytes = 128 * 1024

export const queues = (run: Run): Load => {
  const { history, site, world } = run
  const [camera] = run.addClients("camera", 1)
  const [historian] = run.addClients("historian", 1)
  historian.topicFilter = "pictures"
  const isFull = world.chance(0.25)
  if (isFull) site.flags["queue.max_bytes"] = maxBytes
  if (world.chance(0.7)) scaleDown("pages")
  let [published, dropped] = [0, 0]
  const incomplete: Array<string> = []
  site.onBroker = ({ services: { log: { alerts } } }) => {
    const report = alerts.reportOfClient.bind(alerts)
    alerts.reportOfClient = (kind, clientId, reason, count) => {
      if (kind === queueFull && clientId === historian.id) dropped += count
      if (kind === moveIncomplete) incomplete.push(clientId)
      return report(kind, clientId, reason, count)
    }
  }
  const publish = () =>
    camera.publish("pictures", `${camera.id}#${++published}`.padStart(isFull ? 3_000 : 0, " "), world.pick([1, 2]))
  const fill = async () => {
    historian.reconnects = false
    historian.leave("disconnect")
    for (let count = world.between(20, 70); count > 0; count--) publish()
    await run.rest()
  }
  const wake = () => {
    if (historian.reconnects) return
    historian.reconnects = true
    historian.connect()
  }
  /** An alert has to count each message that the full queue has dropped. */
  const withoutDropped = (findings: ReadonlyArray<Finding>) => {
    const lost = findings.filter(({ excuse, kind }) => kind === "lost" && excuse === undefined)
    if (!isFull || lost.length > dropped) return findings
    history.count("load", "messages that a full queue has dropped", lost.length)
    return findings.filter((one) => !lost.includes(one))
  }
  return {
    begin: fill,
    afterFault: async () => historian.reconnects ? fill() : undefined,
    beforeFault: (millis) => {
      // While a node leaves or is adopted, the queue also moves without its client.
      if (world.chance(0.8)) world.after(world.between(0, millis), wake)
      for (let count = 0; count < 8; count++) world.after(world.spread(1, 1_000), publish)
    },
    end: async () => {
      wake()
      await run.rest()
    },
    check: () => [
      ...[camera, historian].flatMap((client) => checkSession(run, client)),
      ...withoutDropped(checkMessages(run, historian, [{ publisher: camera, sent: camera.sent }])),
      ...(history.lostDisks.length > 0 ? [] : incomplete).map((id): Finding => (
        { kind: "alert", text: `the queue of ${id} is reported as incomplete, but no store is lost` }
      ))
    ]
  }
}
