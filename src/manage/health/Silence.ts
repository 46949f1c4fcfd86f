// A silence keeps the alerts of a kind, of a subject, or of both from channels and from health. All nodes share it.
import { Schema } from "effect"
import { fitsGlob } from "../../base/std/text.ts"
import { jsonCodec, mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import type { NamedRecords } from "../../store/ReplicatedRecords.ts"

/** The times are in ms since 1970. Null stands for all kinds, all subjects, or no end. */
const Silence = Schema.Struct({
  name: Schema.String,
  kind: Schema.NullOr(Schema.String),
  subject: Schema.NullOr(Schema.String),
  /** True if * in the subject stands for any text. A client can have * in its id, so the subject alone cannot tell. */
  is_pattern: Schema.optionalKey(Schema.Boolean),
  note: Schema.String,
  by: Schema.String,
  since: Schema.Finite,
  until: Schema.NullOr(Schema.Finite)
})
export type Silence = typeof Silence.Type

export const silenceKind: RecordKind<Silence> = {
  name: "silence",
  title: "silences of alerts",
  codec: jsonCodec(Silence),
  limit: () => 1_000,
  share: { by: "operator" },
  join: mergeByKey,
  // A silence that came back would hide alerts.
  deletion: "permanent",
  damage: "report",
  backup: "whole",
  isExpendable: true
}

export const silenceName = (kind: string | null | undefined, subject: string | null | undefined): string =>
  `${kind ?? ""}:${subject ?? ""}`

/** The clocks of two nodes may differ by this much, in ms. */
const toleratedMillis = 24 * 3_600_000

/** A system clock that is far behind cannot tell if a silence has ended. The alerts are not silenced then. */
export const isInForce = ({ since, until }: Silence, now: number): boolean =>
  until === null || (now < until && now > since - toleratedMillis)

/** As in a watch, a pattern names the client of a tenant as TENANT/CLIENT-ID. */
export const fitsSubject = (pattern: string, subject: string): boolean => {
  const at = subject.endsWith(")") ? subject.lastIndexOf(" (tenant ") : -1
  const name = at < 0 ? subject : `${subject.slice(at + " (tenant ".length, -1)}/${subject.slice(0, at)}`
  return pattern.includes("*") && fitsGlob(pattern.split("*"), name)
}

const starred = new WeakMap<NamedRecords<Silence>, { names?: ReadonlyArray<string> }>()

/** The names with a * are cached, because a scan asks for each device. */
const namesWithStar = (silences: NamedRecords<Silence>): ReadonlyArray<string> => {
  if (!starred.has(silences)) silences.keysChange.listen(() => starred.set(silences, {}))
  const cache = starred.get(silences) ?? {}
  starred.set(silences, cache)
  return cache.names ??= Array.from(silences.all(), ({ name }) => name).filter((name) => name.includes("*"))
}

/** Returns a silence in force that covers this subject for this kind, by its name or by a pattern. */
export const silenceOf = (
  silences: NamedRecords<Silence>,
  kind: string,
  subject: string | null,
  now: number
): Silence | undefined => {
  for (const name of [silenceName(kind, subject), silenceName(null, subject), ...namesWithStar(silences)]) {
    const one = silences.find(name)
    if (one === undefined || (one.kind ?? kind) !== kind || !isInForce(one, now)) continue
    if (one.subject === subject || (one.is_pattern && subject !== null && fitsSubject(one.subject ?? "", subject))) {
      return one
    }
  }
  return undefined
}
