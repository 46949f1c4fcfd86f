// Checks the connection settings and the templates of Kafka sources.
import { Effect, Result } from "effect"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { checkSource } from "../source/checkSource.ts"

export const errors: Required<FileChecks>["errors"] = ({ kafka_sources }) =>
  Effect.sync(() => kafka_sources.map(checkSource).flatMap((one) => Result.isFailure(one) ? one.failure : []))
