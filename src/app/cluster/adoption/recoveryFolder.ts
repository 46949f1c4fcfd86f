// The data directory of a recovery broker. It has nothing that must survive, so it is deleted at the end.
import { Effect, type Scope } from "effect"
import { rm } from "node:fs/promises"
import { createDataFolder } from "../../../base/platform/dataFiles.ts"
import { type StoreFailure, storeFailure } from "../../../store/Engine.ts"

export const recoveryFolder = (dataDir: string): Effect.Effect<void, StoreFailure, Scope.Scope> =>
  Effect.acquireRelease(
    Effect.try({ try: () => void createDataFolder(dataDir), catch: (error) => storeFailure("failing", String(error)) }),
    () => Effect.ignore(Effect.tryPromise(() => rm(dataDir, { recursive: true, force: true })))
  )
