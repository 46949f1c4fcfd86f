// A broker with the clients of a made-up plant, for the pictures of the dashboard. Two pumps have the same client id.
import { startBroker } from "./startBroker.ts"

const wave = (seconds: number, middle: number, height: number): number =>
  Number((middle + height * (Math.sin(Date.now() / 160 / seconds) + Math.random() / 3)).toFixed(1))

/** The client id of each device, and its payloads by their topics. */
const devices: Record<string, () => Record<string, unknown>> = {
  "boiler-1": () => ({
    "plant/boiler/state": { temperature: wave(25, 81, 3), pressure: wave(11, 2.4, 0.6), burner: "on" },
    "plant/boiler/valve": "open"
  }),
  "chiller-2": () => ({ "plant/chiller/temperature": wave(40, 6, 1) }),
  "line-a-plc": () => ({ "plant/line-a/speed": wave(15, 120, 8), "plant/line-a/order": "A-2041" }),
  "meter-17": () => ({ "energy/meter-17/power": wave(30, 410, 60) }),
  "meter-18": () => ({ "energy/meter-18/power": wave(20, 95, 20) }),
  "weather-roof": () => ({ "weather/wind": wave(9, 4, 2) })
}

export const startExamplePlant = async (settings = "") => {
  const broker = await startBroker(`[node]\nname = "emqttd@plant-north"\n${settings}`)
  const timers: Array<ReturnType<typeof setInterval>> = []
  await (await broker.connect("historian", { username: "backend" })).subscribeAsync("#")
  await (await broker.connect("control-room", { username: "panel" })).subscribeAsync("plant/#")
  for (const [index, [clientId, read]] of Object.entries(devices).entries()) {
    const client = await broker.connect(clientId, { username: "devices" })
    timers.push(setInterval(() => {
      if (Math.random() > wave(70 + 9 * index, 0.6, 0.3)) return
      for (const [topic, value] of Object.entries(read())) {
        const isState = typeof value === "string"
        client.publish(topic, isState ? value : JSON.stringify(value), { retain: isState })
      }
    }, 300 / (index + 1)))
  }
  const pump = () => broker.connect("pump-7", { username: "devices" }).catch(() => {})
  for (let round = 0; round < 4; round++) await pump()
  timers.push(setInterval(pump, 15_000))
  const stop = () => {
    for (const timer of timers) clearInterval(timer)
    return broker.stop()
  }
  return { ...broker, stop }
}
