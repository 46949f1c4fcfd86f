// The declaration of a kind of alert. Each part of the broker declares its kinds in a file `alerts.ts`, and
// app/alertKinds.ts lists these files. The API, health, metrics and the manual follow from that list.
// Such a file imports nothing else, because each broker loads it.
import type { Counters } from "./Counters.ts"

/** From the lowest to the highest. */
export const severities = ["info", "warning", "error", "critical"] as const

/**
 * "info" needs no action, and leaves health ok. "warning": something will be lost or refused unless somebody acts.
 * "error": messages are lost, or clients are locked out. "critical": the node cannot do its work, so health is failing.
 */
export type Severity = (typeof severities)[number]

/** The groups of alerts in `/api/v1/attention` and the dashboard, the most urgent first. */
export const concernKinds = [
  "store",
  "limit",
  "member",
  "settings",
  "bridge",
  "message_rule",
  "plugin",
  "certificate",
  "dropped",
  "queue",
  "reconnecting",
  "refused"
] as const

export type CounterName = Extract<keyof Counters, `${string}_total`>

export interface AlertKind {
  /** In snake_case. Channels, silences and stores know the kind by this name, so it never changes. */
  readonly name: string
  readonly severity: Severity
  /** A few words without a full stop, as in "A bridge is not connected". They fit one subject and many. */
  readonly title: string
  /** What to do, in whole sentences. */
  readonly advice: string
  /** Turns advice that only the operator can follow into advice for a tenant. */
  readonly adviceForTenant?: (advice: string) => string
  /** The page of the manual, with an optional anchor. */
  readonly manual: `docs/${string}`
  /**
   * "check": a check finds the alert, and it ends when the check no longer does. The others begin with an event.
   * "acknowledgement" is for lost acknowledged messages. A number is the time without an event, in ms.
   */
  readonly ends: "acknowledgement" | "check" | number
  /** Channels hear of the alert only if it lasts this long. */
  readonly delayMillis?: number
  readonly concern: (typeof concernKinds)[number]
  /** The counters of drops and refusals whose events raise this kind. */
  readonly counters?: ReadonlyArray<CounterName>
  /**
   * For a line of the log: the field that has the subject. Without it, the subject is the node. With "message", each
   * message is a subject, and the alert shows all fields.
   */
  readonly subjectField?: string
  /** The operator names each subject, such as a bridge. Notifications show it in their title, and for NAME in the advice. */
  readonly isNamedByOperator?: boolean
  /** Removes the words of another program from a detail, if they may quote a payload or a secret. */
  readonly redact?: (detail: string) => string
  /** Makes the message from the count and the last detail. By default the detail is the message. */
  readonly describe?: (count: number, detail: string) => string
}

/** Says why a warning or a counter raises no alert. */
export interface NoAlert {
  readonly because: string
  readonly counters?: ReadonlyArray<CounterName>
}

/** Each warning and each error of the log names one of these. */
export type Alerting = AlertKind | NoAlert

export const isAlertKind = (alerting: Alerting): alerting is AlertKind => "severity" in alerting

export const isAtLeast = (severity: Severity, lowest: Severity): boolean =>
  severities.indexOf(severity) >= severities.indexOf(lowest)

/** The usual time after which an alert about events ends. */
export const fiveMinutes = 5 * 60_000
