// Tells Home Assistant (discovery) and other apps (the service `mqtt`) how to reach the broker.
import { connect } from "node:net"
import type { Container } from "./Container.ts"
import { logChanges, messageOf } from "./log.ts"
import type { SystemPasswords } from "./passwordFile.ts"
import type { Supervisor } from "./Supervisor.ts"

const retryMillis = 2_000
/** Mosquitto's app deletes the service when it stops, whoever provides it. */
const checkMillis = 60_000

const isListening = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.end(() => resolve(true))).on("error", () => resolve(false))
  })

export const announce = async (supervisor: Supervisor, container: Container, passwords: SystemPasswords) => {
  const { host, ports: { tcp: port } } = container
  // The Supervisor accepts no later protocol. Home Assistant uses MQTT 5 anyway.
  const accessOf = (username: keyof SystemPasswords) =>
    ({ host, port, ssl: false, protocol: "3.1.1", username, password: passwords[username] }) as const
  const report = logChanges()
  let isAnnounced = false
  while (!await isListening(port)) await Bun.sleep(100)
  for (;;) {
    try {
      if (!isAnnounced) {
        await supervisor.post("/discovery", { service: "mqtt", config: accessOf("homeassistant") })
        // The entry of a stopped app may remain. If there is none, this fails without harm.
        await supervisor.request("DELETE", "/services/mqtt")
      }
      const provider = (await supervisor.mqttService())?.host
      if (provider === undefined) await supervisor.post("/services/mqtt", accessOf("addons"))
      isAnnounced = true
      if ((provider ?? host) === host) {
        report("info", `Home Assistant and other apps find the broker at ${host}:${port}`)
      } else report("warning", `other apps use the broker ${provider}, which has taken the service mqtt. Stop its app`)
      await Bun.sleep(checkMillis)
    } catch (error) {
      report("warning", `cannot announce the broker yet: ${messageOf(error)}`)
      await Bun.sleep(retryMillis)
    }
  }
}
