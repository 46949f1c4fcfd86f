// Stores of format 3, as a member of a cluster writes them until the cluster's version rises.
import { Effect } from "effect"
import { formerWriters } from "../../../src/app/upgrade/formerRows.ts"
import { KeptFormat } from "../../../src/store/migration/EngineMigration.ts"

export const keepingFormat3 = Effect.provideService(KeptFormat, formerWriters)
