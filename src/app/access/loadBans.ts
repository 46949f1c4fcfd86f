// Reads the bans from the store when the broker starts. A ban that cannot be read is not in force, and the log names
// its record.
import { Effect } from "effect"
import { decodeBan } from "../../access/bans/Ban.ts"
import { banRecords, type Bans } from "../../access/bans/Bans.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import type { Engine, StoreFailure } from "../../store/Engine.ts"

export const loadBans = Effect.fn("loadBans")(
  function* (engine: Engine, bans: Bans): Effect.fn.Return<void, StoreFailure> {
    const unreadable: Array<string> = []
    yield* eachRecord(engine, banRecords, ({ key, value }) => {
      const ban = decodeBan(value)
      if (ban === undefined) unreadable.push(key)
      else bans.restore(ban)
    })
    for (const key of unreadable) {
      yield* Effect.logWarning("a ban in the store cannot be read and is not in force", { key })
    }
  }
)
