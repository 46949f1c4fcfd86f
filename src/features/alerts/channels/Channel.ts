// A channel brings notifications to a person: by e-mail, through a webhook, or on an MQTT topic. It formats and sends
// one notification. Grouping, throttling and retries of a whole notification are not its job.
import { Data, type Effect } from "effect"
import type { Settings } from "../../../config/Settings.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { AlertRow } from "../../../metrics/AlertRow.ts"
import type { DeferredMails } from "./DeferredMails.ts"

/** The results of a message rule with `notify`. */
export interface RuleNotice {
  readonly rule: string
  /** The filled templates of some results. They are users' text. */
  readonly texts: ReadonlyArray<string>
  /** All results, with those that have no text here. */
  readonly count: number
}

/** All that has happened since the last notification. A channel shortens it to its limits, and says so. */
export interface Notification {
  /** The same in each retry. */
  readonly id: string
  /** The node that sends. */
  readonly node: string
  /** An alert about losses that go on comes here again, as a reminder. One that was brief is also in `ended`. */
  readonly began: ReadonlyArray<AlertRow>
  readonly ended: ReadonlyArray<AlertRow>
  /** These have begun, and are silenced now. They have not ended, but a service with incidents has to close them. */
  readonly silenced?: ReadonlyArray<AlertRow>
  /** The daily reminder: the channel knows these, and they still last. */
  readonly reminders?: ReadonlyArray<AlertRow>
  /** The channel knows these, and they have begun to flap. */
  readonly flapping?: ReadonlyArray<AlertRow>
  /** The time of this attempt, in ms since 1970. */
  readonly at?: number
  /** All alerts of this channel that have begun and not ended, with those of `began`. */
  readonly active: ReadonlyArray<AlertRow>
  readonly notices: ReadonlyArray<RuleNotice>
  readonly isTest: boolean
}

export class ChannelFailed extends Data.TaggedError("ChannelFailed")<{
  /** One line without secrets, so without the path of a URL. The log and all viewers may show it. */
  readonly message: string
  /** The words of the service, without secrets. They may quote a notification, so only a test shows them. */
  readonly response?: string | undefined
  /** An operator has to change the settings, so an early retry is useless. */
  readonly isPermanent: boolean
  /** The service has asked for this back-off. */
  readonly retryAfterMillis?: number | undefined
}> {}

export interface Channel {
  /** Succeeds only if the service has taken the notification. It has a time limit. */
  readonly send: (notification: Notification) => Effect.Effect<void, ChannelFailed>
  /** The service forgets an active alert unless it gets `active` again within this time. */
  readonly refreshMillis?: number
  readonly deferred?: DeferredMails
}

/** The node of a channel. */
export interface ChannelHost {
  readonly currentSettings: Pick<Settings, "alerts" | "cluster">
  /** `emqttd check` has none, and sends nothing. */
  readonly core?: Parts<"counters" | "log" | "publish" | "scheduler">
  /** The channel that the new one replaces. */
  readonly former?: Channel | undefined
}
