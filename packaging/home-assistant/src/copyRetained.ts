// The option `copy_retained`: copies once from the app that provides the service `mqtt`, before the broker starts.
// A failure stops the start. The broker would take over the service, and with it the only record of that app's login.
import * as fs from "node:fs"
import { type Container, filesOf, replaceFile, runEmqttd } from "./Container.ts"
import { StartRefused } from "./log.ts"
import type { Supervisor } from "./Supervisor.ts"

const advice = "Clear the ports of Mosquitto's app, restart it, and start this app again. Or turn the option off"

export const copyRetained = async (isOn: boolean, supervisor: Supervisor, container: Container): Promise<void> => {
  const { copiedMarker, copyPassword } = filesOf(container)
  if (!isOn) return fs.rmSync(copiedMarker, { force: true })
  if (fs.existsSync(copiedMarker)) return
  const source = await supervisor.mqttService()
  if (source === undefined || source.host === container.host) {
    throw new StartRefused(`option copy_retained: no other app provides the service mqtt. ${advice}`)
  }
  const { host, password = "", port, ssl, username } = source
  replaceFile(copyPassword, password)
  const login = username === undefined ? [] : [`--user=${username}`, `--password-file=${copyPassword}`]
  const flags = [`--from=${host}:${port}`, ...login, ...ssl ? ["--tls"] : []]
  const isCopied = await runEmqttd(container, "copy", "retained", ...flags)
  fs.rmSync(copyPassword)
  if (!isCopied) throw new StartRefused(`option copy_retained: the copy from ${host} has failed. ${advice}`)
  replaceFile(copiedMarker, "")
}
