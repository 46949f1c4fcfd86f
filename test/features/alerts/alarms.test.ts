// Alerts as EMQX's alarms, under `$SYS` and in message rules.
import { expect, it, onTestFinished } from "vitest"
import { isAlarmSource } from "../../../src/features/messageRules/sources.ts"
import { fieldsOf } from "../../../src/features/messageRules/sql/fields.ts"
import { defect } from "../../../src/metrics/generalAlerts.ts"
import { queueFull } from "../../../src/broker/session/alerts.ts"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"

const start = async (toml: string, filter: string) => {
  const node = await startInnerBroker(fromToml(toml, { "http.enabled": "false", "listeners.ws.enabled": "false" }))
  onTestFinished(node.stop)
  const watcher = await node.connect(5)
  await watcher.subscribe(filter, 0)
  /** Skips the alerts of the machine, such as a disk that is nearly full. */
  const next = async () => {
    node.broker.monitor.round()
    for (;;) {
      const { payload, topic } = await watcher.receive("publish")
      const alarm = JSON.parse(payload.toString())
      if (["queue_full", "defect"].includes(alarm.kind)) return { topic, alarm }
    }
  }
  return { node, next, alerts: node.broker.services.log.alerts }
}

it("$SYS has one start and one end of each alert, and no silenced one", async () => {
  const { alerts, next, node } = await start("", "$SYS/brokers/+/alarms/+")
  await adminCall(node, "POST", "/api/v1/alerts/silences", { subject: "quiet", milliseconds: null })
  alerts.report(queueFull, "quiet", "it was full")
  const alert = alerts.report(queueFull, "meter", "it was full", 2)
  const { alarm, topic } = await next()
  expect(topic).toBe(`$SYS/brokers/${node.broker.services.settings.node.name}/alarms/activate`)
  expect(alarm).toMatchObject({
    name: "queue_full/meter",
    message: expect.stringContaining("2 messages"),
    activate_at: alarm.details.started_at * 1000,
    deactivate_at: "infinity",
    activated: true,
    severity: "error"
  })
  alerts.acknowledge(alert, "ctl", 1)
  expect(await next()).toMatchObject({
    topic: expect.stringMatching(/deactivate$/),
    alarm: { name: "queue_full/meter", activated: false, deactivate_at: expect.any(Number) }
  })
  expect((await next()).alarm, "the rest").toMatchObject({ name: "queue_full/meter", activated: true })
  alerts.resolve(defect, alerts.report(defect, "", "short").subject)
  expect([(await next()).alarm, (await next()).alarm]).toMatchObject([
    { name: "defect", activated: true },
    { name: "defect", activated: false }
  ])
  await adminCall(node, "DELETE", "/api/v1/alerts/silences?subject=quiet")
  expect((await next()).alarm.name).toBe("queue_full/quiet")
})

it("a message rule gets alarms with the declared fields, but none about itself", async () => {
  const sources = ["$events/sys/alarm_activated", "$events/alarm_deactivated"]
  const { alerts, next } = await start(
    `[message_rules.pager]
    sql = 'SELECT * FROM "${sources.join('", "')}"'
    publish_topic = "out"`,
    "out"
  )
  for (const own of ["pager", "rule:pager"]) alerts.report(queueFull, own, "it was full")
  const alert = alerts.report(queueFull, "meter", "it was full")
  const begun = (await next()).alarm
  alerts.acknowledge(alert, "ctl")
  const ended = (await next()).alarm
  expect([begun, ended]).toMatchObject([
    { event: "alarm.activated", name: "queue_full/meter", details: { id: alert.id } },
    { event: "alarm.deactivated", activated_at: begun.activated_at, deactivated_at: ended.details.ended_at * 1000 }
  ])
  expect([begun, ended].map((one) => Object.keys(one).sort()))
    .toEqual(sources.map((source) => [...fieldsOf([source]).keys()].sort()))
})

it("knows the sources that bring alarms", () => {
  const bringing = ["$SYS/#", "$SYS/brokers/#", "$SYS/brokers/n@h/alarms/+", "$SYS/+/+/+/deactivate"]
  const others = ["#", "$SYS/brokers/+/clients/#", "$SYS/brokers", "$events/client_connected", "$events/sys/none"]
  expect([...bringing, ...others].filter(isAlarmSource)).toEqual(bringing)
})
