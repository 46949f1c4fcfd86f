// Limits the rate at which each principal publishes over HTTP.
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { TokenBucket } from "../../base/std/TokenBucket.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { clientLimit } from "../../metrics/generalAlerts.ts"
import type { Principal } from "../Principal.ts"
import { sessionIdOfPrincipal } from "./PrincipalPermissions.ts"

const rememberedAtMost = 10_000

/** A limit that a principal has exceeded. */
interface Excess {
  readonly setting: string
  /** The time until the principal may publish again. */
  readonly waitMillis: number
}

interface Buckets {
  readonly messages: TokenBucket
  readonly bytes: TokenBucket
}

interface RateParts {
  readonly counters: Pick<Counters, "messages_rate_refused_total" | "messages_refused_total" | "quota_exceeded_total">
  readonly log: Pick<EventLog, "about">
}

/** 0 means no limit. */
type Rates = Pick<Settings["limits"], "messageRate" | "messageBurst" | "byteRate" | "byteBurst">

const ratesOf = ({ keyName, role }: Principal, { http, limits }: Pick<Settings, "http" | "limits">): Rates =>
  role === "user"
    ? limits
    : { messageRate: keyName !== undefined ? http.maxPublishRate : 0, messageBurst: 0, byteRate: 0, byteBurst: 0 }

/**
 * Limits how fast principals publish over HTTP. An MQTT user has the rates of `[limits]`. All its requests together
 * count as one connection. An API key has the rate `http.max_publish_rate`. `emqttd ctl` and browsers have no limit.
 * The number of principals whose rate is remembered is limited.
 */
export class PrincipalRates {
  private readonly parts: RateParts
  private readonly byPrincipal = new BoundedMap<string, Buckets>(
    rememberedAtMost,
    (key) => tenantOfSession(key.slice(key.indexOf(" ") + 1))
  )

  constructor(parts: RateParts) {
    this.parts = parts
  }

  /** Returns undefined if the principal may publish these messages. They then count towards its rate. */
  excessOf(
    principal: Principal,
    settings: Pick<Settings, "http" | "limits">,
    messages: number,
    bytes: number,
    now: number
  ): Excess | undefined {
    const rates = ratesOf(principal, settings)
    if (rates.messageRate === 0 && rates.byteRate === 0) return undefined
    const buckets = this.bucketsOf(principal, rates, now)
    const messagesWait = buckets.messages.waitMillis(now)
    const waitMillis = Math.max(messagesWait, buckets.bytes.waitMillis(now))
    if (waitMillis === 0) {
      buckets.messages.take(messages, now)
      buckets.bytes.take(bytes, now)
      return undefined
    }
    const { counters, log } = this.parts
    counters.messages_rate_refused_total += messages
    counters.messages_refused_total += messages
    counters.quota_exceeded_total += messages
    const setting = principal.role !== "user"
      ? "http.max_publish_rate"
      : waitMillis === messagesWait
      ? "limits.message_rate"
      : "limits.byte_rate"
    log.about(principal.name, "warning", "messages over HTTP refused: too fast", {
      caller: principal.name,
      limit: setting
    }, clientLimit)
    return { setting, waitMillis }
  }

  private bucketsOf(principal: Principal, rates: Rates, now: number): Buckets {
    const messageRate = rates.messageRate || Infinity
    const byteRate = rates.byteRate || Infinity
    const key = `${principal.keyName !== undefined ? "key" : "user"} ${sessionIdOfPrincipal(principal)}`
    const known = this.byPrincipal.get(key)
    const isValid = known?.messages.sets(messageRate, rates.messageBurst) === true &&
      known.bytes.sets(byteRate, rates.byteBurst)
    const buckets = isValid ? known : {
      messages: new TokenBucket(messageRate, rates.messageBurst, now),
      bytes: new TokenBucket(byteRate, rates.byteBurst, now)
    }
    this.byPrincipal.set(key, buckets)
    return buckets
  }
}
