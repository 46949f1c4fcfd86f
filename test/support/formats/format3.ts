// Stores of format 3, as a member of a cluster writes them until the cluster's version rises.
import { Effect } from "effect"
import { DatabaseSync } from "node:sqlite"
import { formerWriters } from "../../../src/app/upgrade/formerRows.ts"
import type { Changes } from "../../../src/store/Engine.ts"
import { defaultLimits } from "../../../src/store/log/limits.ts"
import { KeptFormat } from "../../../src/store/migration/EngineMigration.ts"
import { openForTest } from "../openForTest.ts"

export const keepingFormat3 = Effect.provideService(KeptFormat, formerWriters)

/** Makes an empty store of format 3. `location` is the file of SQLite or the address of PostgreSQL. */
export const createFormat3 = Effect.fnUntraced(function* (location: string) {
  yield* Effect.scoped(keepingFormat3(openForTest(location)))
  if (location.startsWith("postgres:")) return
  // No other node adopts a file, so a new one has today's format.
  const database = new DatabaseSync(location)
  database.exec("PRAGMA user_version = 3")
  database.close()
})

export const writeFormat3 = Effect.fnUntraced(function* (location: string, batches: Iterable<Changes>) {
  yield* createFormat3(location)
  const engine = yield* keepingFormat3(openForTest(location, undefined, { limits: defaultLimits }))
  for (const batch of batches) yield* engine.commit(batch, 1)
  if (engine.migration === undefined) throw new Error("the store does not have format 3")
}, Effect.scoped)

/** Gives the rows those facts that format 3 hides in other values. */
export const withHiddenValues = (rows: Changes): Changes => ({
  ...rows,
  sessions: rows.sessions.map((row) => ({ ...row, owner: "user ann", expirySetting: null, leftAt: 7 })),
  subscriptions: rows.subscriptions.map((row) => row.session % 2 === 0 ? row : { ...row, bookmark: "a/# 17" }),
  awaitingPubrel: rows.sessions.map(({ session }) => ({ session, packetIdentifier: 9, digest: -session })),
  messages: rows.messages.map((row) => ({ ...row, id: { node: "a@test", epoch: 1.7e12, sequence: row.message } })),
  retained: rows.retained.map(({ message, topic }) => ({ topic, message: message && { ...message, owner: "key k" } }))
})
