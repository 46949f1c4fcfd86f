// Says what a backup without secrets keeps of a record. Only the broker's thread knows all kinds of records, so the
// thread of the copy asks it for one record after the other.
import type { MessagePort, Worker } from "node:worker_threads"
import { invariant } from "../../base/std/invariant.ts"
import type { RecordRow } from "../../store/Engine.ts"
import type { RecordKind } from "../../store/RecordKind.ts"

export interface Redaction {
  /** The kinds that can have secrets. */
  readonly kinds: ReadonlyArray<string>
  /** Returns null to leave the record out. */
  readonly redact: (row: RecordRow) => Promise<Uint8Array | null>
}

export const redactionOf = (all: ReadonlyArray<RecordKind>): Redaction => ({
  kinds: all.flatMap(({ backup, name }) => backup === "whole" ? [] : name),
  redact: async (row) => {
    const kind = all.find(({ name }) => name === row.kind)
    invariant(kind !== undefined && kind.backup !== "whole", "the record is of one of `kinds`")
    const entry = kind.codec.decode(row.key, row.value)
    const kept = entry === undefined ? null : kind.backup.withoutSecrets(entry)
    return kept === null ? null : kind.codec.encode(kept)
  }
})

/** The question of the thread of a copy. */
export interface Redact {
  readonly _tag: "Redact"
  readonly row: RecordRow
}

export const respondTo = async (thread: Worker, { redact }: Redaction, { row }: Redact): Promise<void> =>
  thread.postMessage({ redacted: await redact(row) }, [])

/** For the thread of a copy. */
export const redactionBy = (parent: MessagePort | null, kinds: Redaction["kinds"]): Redaction => {
  let response = Promise.withResolvers<Uint8Array | null>()
  parent?.on("message", (message) => typeof message === "object" && response.resolve(message.redacted))
  return {
    kinds,
    redact: (row) => {
      response = Promise.withResolvers()
      parent?.postMessage({ _tag: "Redact", row } satisfies Redact, [])
      return response.promise
    }
  }
}
