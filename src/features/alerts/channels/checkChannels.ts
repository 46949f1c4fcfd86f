// Finds the errors of channels and of the heartbeat that decoding cannot see: unknown kinds of alerts, and errors in
// their files. It opens no connection. `emqttd check` calls it, and so does a node before it takes stored settings.
import { Effect } from "effect"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { ChannelFailed } from "./Channel.ts"
import { readHeartbeatUrl } from "./types/heartbeat.ts"
import { openChannel } from "./types/openChannel.ts"
import { unknownKinds } from "./unknownKinds.ts"

const keyErrorOf = ({ message: line }: ChannelFailed): KeyError => {
  const [, key = "channels", message = line] = /^([\w.-]+): (.*)$/s.exec(line) ?? []
  return { key, message }
}

export const checkChannels = Effect.fnUntraced(function* (settings: Settings) {
  const { alerts, channels, node } = settings
  const checks: ReadonlyArray<Effect.Effect<unknown, ChannelFailed>> = [
    ...channels.map((one) => Effect.scoped(openChannel(one, { currentSettings: settings }))),
    ...alerts.heartbeatUrl === "" ? [] : [readHeartbeatUrl(alerts, node)]
  ]
  const [, failures] = yield* Effect.partition(checks, (check) => check)
  return [...failures.map(keyErrorOf), ...unknownKinds(settings)]
})
