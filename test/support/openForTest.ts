// Opens an engine for the tests that compare it with the memory engine: store/model.long.deno-release.test.ts and
// product/crash/compaction.long.test.ts.
import { Effect } from "effect"
import type { OpenEngine } from "../../src/store/Engine.ts"
import { openPostgres } from "../../src/store/postgres/PostgresEngine.ts"
import { openSqlite, type SqliteOptions } from "../../src/store/sqlite/SqliteEngine.ts"
import { Random } from "../mqtt/generators.ts"

/** The options of both engines. Any of them must give the same content. */
const engineOptions = (random: Random) => ({
  durability: "fsync" as const,
  // Tiny limits make short histories checkpoint often, in many steps and into many chunks.
  limits: {
    tailBytes: random.one([2_000, 20_000, 200_000, 32_000_000]),
    stepBytes: random.one([1_000, 10_000, 1_000_000]),
    chunkBytes: random.one([1, 200, 32_000]),
    smallChunkBytes: random.one([0, 100, 1_000]),
    directBytes: random.one([0, 60, 16_000])
  }
})

const failOnError = (level: string, text: string): void => {
  if (level === "error") throw new Error(text)
}

/** `location` is the file of SQLite or the address of PostgreSQL. */
export const openForTest = (location: string, random = new Random(0), more: Partial<SqliteOptions> = {}): OpenEngine =>
  location.startsWith("postgres:")
    // A start is refused if an engine that has lost its connection updates its lease at the same moment.
    ? Effect.retry(openPostgres({ url: location, ...engineOptions(random), ...more }), {
      times: 5,
      while: ({ kind }) => kind === "locked"
    })
    : openSqlite({ file: location, log: failOnError, ...engineOptions(random), ...more })
