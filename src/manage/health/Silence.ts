// A silence keeps the alerts of a kind, of a subject, or of both from channels and from health. All nodes share it.
import { Schema } from "effect"
import { jsonCodec, mergeByKey, type RecordKind } from "../../store/RecordKind.ts"

/** The times are in ms since 1970. Null stands for all kinds, all subjects, or no end. */
const Silence = Schema.Struct({
  name: Schema.String,
  kind: Schema.NullOr(Schema.String),
  subject: Schema.NullOr(Schema.String),
  note: Schema.String,
  by: Schema.String,
  since: Schema.Finite,
  until: Schema.NullOr(Schema.Finite)
})
export type Silence = typeof Silence.Type

export const silenceKind: RecordKind<Silence> = {
  name: "silence",
  title: "silences of alerts",
  since: "0.4.0",
  codec: jsonCodec(Silence),
  limit: () => 1_000,
  share: { by: "operator" },
  join: mergeByKey,
  // A silence that came back would hide alerts.
  deletion: "permanent",
  damage: "report",
  backup: "whole",
  isExpendable: true,
  export: "warn"
}

export const silenceName = (kind: string | null | undefined, subject: string | null | undefined): string =>
  `${kind ?? ""}:${subject ?? ""}`

/** The clocks of two nodes may differ by this much, in ms. */
const toleratedMillis = 24 * 3_600_000

/** A system clock that is far behind cannot tell if a silence has ended. The alerts are not silenced then. */
export const isInForce = ({ since, until }: Silence, now: number): boolean =>
  until === null || (now < until && now > since - toleratedMillis)
