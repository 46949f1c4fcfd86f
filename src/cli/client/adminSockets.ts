// Finds the admin socket of the local broker for the MQTT clients, where `emqttd ctl` finds it. The usual place comes
// first, because reading the settings takes longer than all the rest of `emqttd pub`.
import { existsSync, statSync } from "node:fs"
import { resolve } from "node:path"
import { isWindows } from "../../base/platform/windows/isWindows.ts"
import { tryOr } from "../../base/std/errors.ts"
import { defaultAdminSocket, nodeOfEnvironment } from "../../config/socketOfEnvironment.ts"

const systemFolder = "/etc/emqttd"
const systemFile = `${systemFolder}/emqttd.toml`

/** In a folder such as /tmp, any user could put a socket that takes the messages. */
const isSharedFolder = (): boolean => !isWindows && tryOr(() => (statSync(".").mode & 0o002) !== 0, true)

/** `data` and `config` are the values of the flags. */
export async function* adminSockets(data: string | undefined, config: string | undefined): AsyncGenerator<string> {
  const { dataDir, file: fileOfEnvironment, socket } = nodeOfEnvironment()
  const isShared = isSharedFolder()
  const named = config ?? fileOfEnvironment
  const file = named ?? [...isShared ? [] : ["emqttd.toml"], ...isWindows ? [] : [systemFile]].find(existsSync)
  const usual = data ?? dataDir ?? (file === systemFile ? "/var/lib/emqttd" : isShared ? undefined : "data")
  const first = usual === undefined ? undefined : resolve(usual, defaultAdminSocket)
  if (first !== undefined) yield first
  if (file === undefined && (isShared || (socket === undefined && !existsSync(systemFolder)))) return
  const found = await (await import("./socketOfSettings.ts")).socketOfSettings(file, data)
  if (found !== undefined && found !== first) yield found
}
