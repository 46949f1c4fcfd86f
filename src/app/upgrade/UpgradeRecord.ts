// The record that tells a new installation from one that an earlier release has set up, and has its open upgrade steps.
// A node with workers keeps it in the store of the first one.
import { Effect, Schema } from "effect"
import type { Engine, RecordRow } from "../../store/Engine.ts"
import { jsonCodec } from "../../store/RecordKind.ts"
import { curveKind, deviceRecordKind, upgradeKind } from "../../store/StoredState.ts"
import { isEmpty } from "../../store/transfer/emptyStore.ts"

/** The release to which the steps of upgradeSteps.ts lead. It is the key of the record. */
export const releaseOfSteps = "0.6.0"

/** The names of the steps that may be open, or "all" before the first start with this release. */
export type StepNames = "all" | ReadonlyArray<string>

const codec = jsonCodec(Schema.Struct({ open: Schema.Array(Schema.String) }))

export const upgradeRecord = (open: ReadonlyArray<string>): RecordRow => ({
  kind: upgradeKind,
  key: releaseOfSteps,
  value: codec.encode({ open })
})

/** Returns undefined for a store that no broker has used. A record that cannot be read counts as missing. */
export const readStepNames = Effect.fnUntraced(function* (
  store: Pick<Engine, "readRecords" | "readRetained" | "readSessions" | "recordKinds">
) {
  const row = (yield* store.readRecords(upgradeKind, "", 100)).find(({ key }) => key === releaseOfSteps)
  const open: StepNames | undefined = row && codec.decode(row.key, row.value)?.open
  if (open !== undefined) return open
  const hasRun = (yield* store.recordKinds).some((kind) => kind === curveKind || kind === deviceRecordKind)
  return hasRun || !(yield* isEmpty(store)) ? "all" : undefined
})
