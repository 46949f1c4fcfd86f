// Opens a channel of the settings: it reads the secrets and the CA, and opens no connection. The code of each type is
// loaded when the first channel needs it.
import { Effect, type Scope } from "effect"
import type { ChannelSettings, ChannelType } from "../../settings/channels.ts"
import type { Channel, ChannelFailed, ChannelHost } from "../Channel.ts"
import { type OpenChannel, readChannel } from "./readChannel.ts"

const channelModules: { readonly [Type in ChannelType]: () => Promise<{ readonly open: OpenChannel }> } = {
  email: () => import("./email.ts"),
  webhook: () => import("./webhook.ts"),
  slack: () => import("./slack.ts"),
  teams: () => import("./teams.ts"),
  discord: () => import("./discord.ts"),
  telegram: () => import("./telegram.ts"),
  ntfy: () => import("./ntfy.ts"),
  pagerduty: () => import("./pagerduty.ts"),
  alertmanager: () => import("./alertmanager.ts"),
  mqtt: () => import("./mqtt.ts")
}

/** The channel stays open until the scope ends. The message of a failure begins with the key of a setting. */
export const openChannel = Effect.fnUntraced(function* (
  settings: ChannelSettings,
  host: ChannelHost
): Effect.fn.Return<Channel, ChannelFailed, Scope.Scope> {
  const { open } = yield* Effect.promise(channelModules[settings.type])
  return yield* open(yield* readChannel(settings), host)
})
