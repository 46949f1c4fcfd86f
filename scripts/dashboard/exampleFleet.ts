// A broker with a small fleet on its second day, for the tests of the page of devices.
import { eventually } from "../../test/support/eventually.ts"
import { startBroker, type StartedBroker } from "./startBroker.ts"

const password = "an example"
const names = ["Cold room", "Dairy shelf", "Freezer 1", "Freezer 2", "Loading dock", "Wine cellar"]

const populate = async ({ api, connect }: StartedBroker): Promise<void> => {
  for (const [at, display_name] of names.entries()) {
    await api("POST", "users", { name: `th-${at}`, password })
    await api("PUT", `devices/th-${at}`, { display_name, tags: ["cooling"] })
  }
  await api("PATCH", "config", { set: { "watches.cooling": { tags: ["cooling"], offline_for: "1s" } } })
  const install = (at: number, id = `th-${at}`) => connect(id, { username: `th-${at}`, password })
  await (await install(0, "ESP_3F21A0")).subscribeAsync("cooling/set")
  for (const id of ["ESP_77B104", "ESP_90C2D8"]) await install(1, id)
  await (await install(2)).endAsync()
  await connect("th-2", { username: "th-2", password: "mistyped" }).catch(() => "refused, as intended")
  const freezer = await install(3)
  for (let at = 0; at < 5; at++) await (await connect(`monitor-${at}`)).endAsync()
  const gateway = await connect("zigbee2mqtt")
  const messages = {
    "bridge/state": { state: "online" },
    "bridge/devices": [{ friendly_name: "Back door" }],
    "Back door/availability": { state: "offline" }
  }
  for (const [topic, payload] of Object.entries(messages)) {
    await gateway.publishAsync(`zigbee2mqtt/${topic}`, JSON.stringify(payload), { qos: 1, retain: true })
  }
  freezer.stream.destroy()
  await eventually(
    "the watch misses the freezer",
    async () => JSON.stringify(await api("GET", "alerts")).includes("th-3")
  )
}

export const startExampleFleet = async (): Promise<StartedBroker> => {
  const broker = await startBroker(
    `node.name = "emqttd@market"\naccess.anonymous = "loopback"\nauthentication.links = ["users", "anonymous"]`
  )
  await populate(broker).catch((error) => broker.stop().then(() => Promise.reject(error)))
  return broker
}
