// Imports the export of one store into an open engine.
import { Effect } from "effect"
import type { Engine } from "../../src/store/Engine.ts"
import { importStores } from "../../src/store/transfer/importStores.ts"

export const importStore = (engine: Engine, texts: Iterable<string>, now: number) =>
  importStores(() => Effect.succeed(engine), texts, now)
