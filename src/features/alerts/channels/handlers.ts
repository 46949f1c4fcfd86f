// Lists the channels of this node, and tests them.
import { Effect } from "effect"
import { shownSecretAddress } from "../../../config/settingCodecs.ts"
import type { Handlers } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { ChannelSettings } from "../settings/channels.ts"
import type { ChannelsApi, ListedChannel } from "./api.ts"
import type { ChannelStatus } from "./ChannelStatus.ts"
import { dryRunChannel } from "./dryRun/handlers.ts"
import { NotifierService } from "./NotifierService.ts"

type Needs = Parts<
  | "api"
  | "auditLog"
  | "counters"
  | "currentSettings"
  | "extensions"
  | "log"
  | "nodeSettings"
  | "publish"
  | "requestLimits"
  | "scheduler"
>

const targetOf = ({ chatId, to, topic, url }: ChannelSettings): string =>
  to.join(", ") || topic || chatId || shownSecretAddress(url)

const listed = (channel: ChannelSettings, status: ChannelStatus | undefined): ListedChannel => {
  const { error = null, failed = 0, failing_since = null, last_sent_at = null, retry_at = null } = status ?? {}
  return {
    name: channel.name,
    type: channel.type,
    target: targetOf(channel),
    min_severity: channel.minSeverity,
    kinds: channel.kinds,
    state: error !== null ? "failing" : last_sent_at === null ? "unused" : "ok",
    error,
    failing_since,
    retry_at,
    last_sent_at,
    waiting: status?.waiting ?? 0,
    sent: status?.sent ?? 0,
    failed
  }
}

export const handlers: Handlers<typeof ChannelsApi, Needs> = (node) => ({
  list: () =>
    Effect.sync(() => {
      const statuses = new Map(node.extensions.get(NotifierService)?.list().map((status) => [status.name, status]))
      return { channels: node.currentSettings.channels.map((one) => listed(one, statuses.get(one.name))) }
    }),
  test: ({ params }) => dryRunChannel(node, params)
})
