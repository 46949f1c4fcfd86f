import { watchDefaults, type WatchSettings } from "../../../../src/features/devices/settings/watches.ts"
import type { Settings } from "../../../../src/config/Settings.ts"
import {
  deviceMissing,
  devicesNotInstalled,
  gatewayOptionOff,
  topicSilent,
  valueAlarm,
  watchFull,
  watchUnreadable
} from "../../../../src/features/devices/watches/alerts.ts"
import type { Cause } from "../Cause.ts"

const watching = (watch: Partial<WatchSettings>) => (settings: Settings): Settings => ({
  ...settings,
  watches: [{ ...watchDefaults, name: "home", ...watch }]
})

export const causes: ReadonlyArray<Cause> = [{
  kind: deviceMissing,
  cause: async ({ pass, start }) => {
    const inner = await start(watching({ devices: ["pump"], offlineMillis: 30_000 }))
    await (await inner.connect(5, { clientId: "pump" })).disconnect()
    await pass(60_000)
    const end = () => inner.connect(5, { clientId: "pump", keepalive: 0 })
    return { subject: "pump", message: /^The device pump is offline since /, end }
  }
}, {
  kind: devicesNotInstalled,
  cause: async ({ start }) => {
    const inner = await start(watching({ devices: ["pump"], offlineMillis: 30_000 }))
    const end = () => inner.connect(5, { clientId: "pump", keepalive: 0 })
    return { subject: "home", message: /^1 of 1 device is not installed yet/, end }
  }
}, {
  kind: topicSilent,
  cause: async ({ pass, start }) => {
    const inner = await start(watching({ topics: ["home/+"], silentMillis: 30_000 }))
    const gateway = await inner.connect(5, { keepalive: 0 })
    await gateway.publish("home/door", "open", { qos: 1, retain: true })
    await pass(60_000)
    const end = () => gateway.publish("home/door", "", { qos: 1, retain: true })
    return { subject: "home/door", message: /^The topic home\/door has had no message since /, end }
  }
}, {
  kind: valueAlarm,
  cause: async ({ pass, start }) => {
    const inner = await start(watching({ topics: ["home/+"], when: "payload.temp > 8", forMillis: 30_000 }))
    const sensor = await inner.connect(5, { clientId: "cellar", keepalive: 0 })
    await sensor.publish("home/fridge", `{"temp":9.5}`, { qos: 1 })
    await pass(60_000)
    const end = () => sensor.publish("home/fridge", `{"temp":4}`, { qos: 1 })
    return { subject: "home/fridge (watch home)", message: /from cellar is in alarm .*: payload.temp is 9.5/, end }
  }
}, {
  kind: watchUnreadable,
  cause: async ({ start }) => {
    const inner = await start(watching({ topics: ["home/+"], when: "payload.temp > 8" }))
    await (await inner.connect(5)).publish("home/fridge", `{"temperature":9.5}`, { qos: 1 })
    return { subject: "home", message: /on home\/fridge: payload.temp is missing/ }
  }
}, {
  kind: gatewayOptionOff,
  cause: async ({ start }) => {
    const inner = await start(watching({ preset: "zigbee2mqtt", topics: ["z/#"], offlineMillis: 30_000 }))
    const gateway = await inner.connect(5, { keepalive: 0 })
    const tell = (enabled: boolean) =>
      gateway.publish("z/bridge/info", JSON.stringify({ config: { availability: { enabled } } }), { qos: 1 })
    await tell(false)
    return { subject: "home", message: /set availability.enabled to true/, end: () => tell(true) }
  }
}, {
  kind: watchFull,
  cause: async ({ start }) => {
    const inner = await start(watching({ topics: ["#"], silentMillis: 86_400_000, maxTopics: 1 }))
    const gateway = await inner.connect(5)
    for (const topic of ["a", "b", "a", "c"]) await gateway.publish(topic, "x", { qos: 1 })
    return { subject: "home", message: /max_topics/, count: 2 }
  }
}]
