// The process that compaction.long.test.ts kills. It opens a store, which may migrate it, and commits some batches. It
// cleans up between and after them, and prints the time of each batch that it has committed. Standard input has the
// batches, the seed for the limits of the engine, and whether it keeps a copy before a migration.
import { Effect } from "effect"
import * as fs from "node:fs"
import { Random } from "../../mqtt/generators.ts"
import { openForTest } from "../../support/openForTest.ts"

const { batches, keepsCopy, seed } = JSON.parse(fs.readFileSync(0, "utf8"))

await Effect.runPromise(Effect.scoped(Effect.gen(function* () {
  const engine = yield* openForTest(process.argv[2] ?? "", new Random(seed), keepsCopy ? { copyMillis: Infinity } : {})
  for (const { changes, now } of batches) {
    yield* engine.commit(changes, now)
    fs.writeSync(1, `${now}\n`)
    yield* engine.tidy
  }
  while (yield* engine.tidy) continue
})))
process.exit(0)
