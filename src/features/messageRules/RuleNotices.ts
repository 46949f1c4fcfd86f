// Tells the operator about messages that a message rule could not handle as they came: in the log, and in the status of
// the rule. No log line has a part of a payload.
import { ruleZone } from "../../config/sessionIds.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { nothingIsLost, qos0Dropped } from "../../metrics/generalAlerts.ts"
import { messageRuleNotice, resultsLost } from "./alerts.ts"
import type { Columns, Scope, Unreadable } from "./sql/Scope.ts"
import { textOf } from "./sql/Value.ts"

export interface UnreadableExample extends MessageLabel {
  /** In ms since 1970. */
  readonly at: number
  /** Says what is wrong, without quoting the payload. */
  readonly reason: string
  /** Counted from 1: characters of a text, bytes otherwise. It is 0 for a binary format. */
  readonly position: number
  /** The part of the payload around the position. */
  readonly excerpt: string
}

interface MessageLabel {
  readonly topic: string
  readonly clientId: string
  /** "" if there is none. */
  readonly tenant: string
}

export const messageLabelOf = (columns: Columns): MessageLabel => ({
  topic: textOf(columns.get("topic") ?? null),
  clientId: textOf(columns.get("clientid") ?? null),
  tenant: columns.get("tenant") === undefined ? "" : textOf(columns.get("tenant") ?? null)
})

export const bytesInJson = `JSON cannot hold bytes. A template such as "\${payload}" keeps them`

const around = 100

const escaped = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`

/** Control characters and bytes above 127 are written as \x00, because they are often the cause. */
export const excerptOf = ({ error: { at }, source }: Unreadable): string => {
  const [from, to] = [Math.max(0, at - around), at + around]
  const part = typeof source === "string"
    ? source.slice(from, to).toWellFormed().replace(/\p{Cc}/gu, escaped)
    : Buffer.from(source.subarray(from, to)).toString("latin1").replace(/[^ -~]/g, escaped)
  return `${from > 0 ? "…" : ""}${part}${to < source.length ? "…" : ""}`
}

const errorOf = ({ error: { at, reason }, format }: Unreadable) => ({
  reason: at < 0 ? `it is not ${format}: ${reason}` : reason,
  position: at + 1
})

export class RuleNotices {
  /** The number of messages that the rule could not read as JSON. */
  unreadable = 0
  private last: { readonly unreadable: Unreadable; readonly label: MessageLabel; readonly at: number } | undefined
  private readonly rule: string
  private readonly log: Pick<EventLog, "about" | "alerts">
  private hasEncoded = false

  constructor(rule: string, log: Pick<EventLog, "about" | "alerts">) {
    this.rule = rule
    this.log = log
  }

  /** Every message of a device may be unreadable, so the example is made only when somebody asks. */
  get lastUnreadable(): UnreadableExample | undefined {
    if (this.last === undefined) return undefined
    const { at, label, unreadable } = this.last
    return { ...label, at, ...errorOf(unreadable), excerpt: excerptOf(unreadable) }
  }

  /** Called for each message. `limit` is the limit that the rule has reached, if any. */
  report({ badMetric, columns, notSparkplug, unreadable }: Scope, limit: string | undefined): void {
    if (unreadable !== undefined) {
      this.unreadable++
      this.last = { unreadable, label: messageLabelOf(columns), at: Date.now() }
      this.warn(
        `message rule: a payload is not ${unreadable.format}, so its parts are null`,
        columns,
        errorOf(unreadable)
      )
    }
    if (notSparkplug !== undefined) {
      this.warn("message rule: a payload is not Sparkplug B, so its parts are null", columns, { reason: notSparkplug })
    }
    if (badMetric !== undefined) {
      this.warn("message rule: a metric of Sparkplug B cannot be decoded", columns, { reason: badMetric })
    }
    if (limit !== undefined) {
      const reason = `it reached a limit: ${limit}`
      if (textOf(columns.get("qos") ?? null) === "0") this.log.alerts.report(qos0Dropped, ruleZone(this.rule), reason)
      else this.log.alerts.report(resultsLost, this.rule, reason)
      this.warn("message rule: a message has reached a limit, its results are dropped", columns, { reason: limit })
    }
  }

  /** Logs only the first time. */
  encoded(advice: string): void {
    if (this.hasEncoded) return
    this.hasEncoded = true
    this.log.about(this.rule, "warning", "message rule: bytes that are not UTF-8 are written in base64", {
      rule: this.rule,
      advice
    }, nothingIsLost)
  }

  private warn(message: string, columns: Columns, fields: Record<string, string | number>): void {
    const { clientId, tenant, topic } = messageLabelOf(columns)
    this.log.about(
      this.rule,
      "warning",
      message,
      () => ({
        rule: this.rule,
        client_id: clientId,
        tenant: tenant || undefined,
        topic,
        ...fields
      }),
      messageRuleNotice
    )
  }
}
