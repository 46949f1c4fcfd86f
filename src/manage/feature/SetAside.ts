// The messages that an extension has set aside after an error, and keeps in its own way. The list of dead letters shows
// them to the operator beside those of the core.
import type { Effect } from "effect"

export interface SetAsideMessage {
  readonly id: string
  /** When it was set aside, in ms since 1970. */
  readonly at: number
  readonly error: string
  readonly topic: string
  readonly publisher: string
  /** As JSON. */
  content(): string
}

/** A snapshot of the messages that one message rule or Kafka source has set aside. */
export interface SetAside {
  readonly kind: "kafka_source" | "message_rule"
  readonly name: string
  readonly bytes: number
  /** The oldest comes first. Each call makes the list anew. */
  messages(): ReadonlyArray<SetAsideMessage>
  /** Returns the number of messages that have left the list. A dry run returns the number that it would try. */
  retry(ids: ReadonlySet<string>, isDryRun: boolean): Effect.Effect<number>
  discard(ids: ReadonlySet<string>): void
}
