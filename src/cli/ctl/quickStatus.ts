// The fast path of `emqttd ctl status` for the health check of a container, which runs every few seconds. It loads
// neither Effect nor the settings. It handles only a healthy node in the data directory that the environment names.
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { fetchOwnSocket } from "../../base/platform/outbound/fetchOwnSocket.ts"
import { socketOfEnvironment } from "../../config/socketOfEnvironment.ts"
import { statusLines } from "../../manage/ctl/statusLines.ts"
import type { Status } from "../../manage/node/api.ts"

const limitMillis = 1_000

/** Returns undefined if the full command has to run. That also reports each error. */
export const quickStatus = async (): Promise<string | undefined> => {
  const socket = socketOfEnvironment()
  if (socket === undefined) return undefined
  try {
    const response = await fetchOwnSocket(socket, "/quick-status", limitMillis)
    if (response?.ok !== true) return undefined
    const status = readRoundedJson(await response.text()) as Status
    return status.health.ok ? statusLines(status).join("\n") : undefined
  } catch {
    return undefined
  }
}
