// The option `copy_retained`: copies once from the app that provides the service `mqtt`, before the broker starts.
// After a failure the broker starts and takes over the service. So the other app's login is kept for the next start.
import * as fs from "node:fs"
import { type Container, filesOf, replaceFile, runEmqttd } from "./Container.ts"
import { log, messageOf } from "./log.ts"
import type { MqttService, Supervisor } from "./Supervisor.ts"

const advice = "Clear the ports of Mosquitto's app, restart it, and restart this app. Or turn the option off"

/** No client can connect meanwhile. */
const copyMillis = 300_000

const findSource = async (supervisor: Supervisor, container: Container): Promise<MqttService> => {
  const { copySource } = filesOf(container)
  const provider = await supervisor.mqttService()
  if (provider !== undefined && provider.host !== container.host) replaceFile(copySource, JSON.stringify(provider))
  if (!fs.existsSync(copySource)) throw new Error("no other app provides the service mqtt")
  return JSON.parse(fs.readFileSync(copySource, "utf8"))
}

const copy = async ({ host, password = "", port, ssl, username }: MqttService, container: Container) => {
  const { copyPassword } = filesOf(container)
  replaceFile(copyPassword, password)
  const login = username === undefined ? [] : [`--user=${username}`, `--password-file=${copyPassword}`]
  const flags = [`--from=${host}:${port}`, ...login, ...ssl ? ["--tls"] : []]
  const isCopied = await runEmqttd(container, ["copy", "retained", ...flags], copyMillis)
  fs.rmSync(copyPassword)
  if (!isCopied) throw new Error(`the copy from ${host} has failed`)
}

export const copyRetained = async (isOn: boolean, supervisor: Supervisor, container: Container): Promise<void> => {
  const { copiedMarker, copySource } = filesOf(container)
  try {
    if (!isOn) fs.rmSync(copiedMarker, { force: true })
    else if (!fs.existsSync(copiedMarker)) {
      await copy(await findSource(supervisor, container), container)
      replaceFile(copiedMarker, "")
    }
    fs.rmSync(copySource, { force: true })
  } catch (error) {
    log("error", `option copy_retained: ${messageOf(error)}. The broker starts without those messages. ${advice}`)
  }
}
