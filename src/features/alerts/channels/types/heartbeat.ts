// The heartbeat, a dead man's switch: a GET at an interval while the health of this node is not failing. A service
// outside tells the operator when the requests stop. It needs neither the store nor a channel.
import { Effect, Redacted } from "effect"
import { nextRound, quietMillis } from "../../../../base/otp/beats.ts"
import { isAddressOf } from "../../../../config/settingCodecs.ts"
import type { Settings } from "../../../../config/Settings.ts"
import { nodeOfWorker } from "../../../../config/workerSettings.ts"
import type { Parts } from "../../../../manage/server/NodeParts.ts"
import { thisNode } from "../../../../metrics/Alerts.ts"
import { raisedBeside } from "../../../../metrics/generalAlerts.ts"
import type { AlertsSettings } from "../../settings/channels.ts"
import { heartbeatFailing } from "../alerts.ts"
import { openWeb } from "./openWeb.ts"
import { revealSecret, wrongSetting } from "./readChannel.ts"

const key = "alerts.heartbeat_url"

/** The slugs of Healthchecks have only these characters. All workers have the name of their node. */
const slugOf = ({ name, worker }: Settings["node"]): string =>
  (worker > 0 ? nodeOfWorker(name) ?? name : name).toLowerCase().replace(/[^a-z\d_-]/g, "-")

export const readHeartbeatUrl = Effect.fnUntraced(function* ({ heartbeatUrl }: AlertsSettings, node: Settings["node"]) {
  const url = (yield* revealSecret(key, Redacted.make(heartbeatUrl))).trim().replaceAll("${node}", slugOf(node))
  return isAddressOf(["http", "https"], url)
    ? url
    : yield* wrongSetting(key, `expected an address without a login that begins with "http://" or "https://"`)
})

/** Each request reads the address again, so a file that was missing needs no reload. */
export const runHeartbeat = Effect.fnUntraced(function* (
  alerts: AlertsSettings,
  { currentSettings: settings, log, scheduler }: Parts<"currentSettings" | "log" | "scheduler">,
  isWorkerFailing: () => boolean
) {
  const { dialLimits, heartbeatMillis } = alerts
  const request = Effect.gen(function* () {
    const get = yield* openWeb({ url: yield* readHeartbeatUrl(alerts, settings.node), dialLimits })
    yield* get()
  }).pipe(Effect.scoped)
  // One lost request is no alert.
  const twice = Effect.catch(request, () => Effect.delay(request, Math.min(quietMillis, heartbeatMillis / 4)))
  let failure: string | undefined
  for (;;) {
    if (!isWorkerFailing() && !log.alerts.active.some(({ kind }) => kind.severity === "critical")) {
      const message = yield* Effect.match(twice, { onSuccess: () => undefined, onFailure: ({ message }) => message })
      if (message !== undefined && failure === undefined) {
        log.warning("heartbeat failed", { reason: message }, raisedBeside)
      }
      failure = message
      log.alerts.update(
        [heartbeatFailing],
        message === undefined ? [] : [{ kind: heartbeatFailing, subject: thisNode, message }]
      )
    }
    yield* nextRound(scheduler, heartbeatMillis)
  }
})
