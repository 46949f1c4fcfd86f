// Checks the .proto files and the JSON Schemas of the declarations.
import { Effect } from "effect"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { loadAll } from "../loadDeclaration.ts"

export const errors: Required<FileChecks>["errors"] = ({ payloads }) =>
  Effect.map(loadAll(payloads), ([, errors]) => errors)

export const warnings: Required<FileChecks>["warnings"] = ({ payloads }) =>
  Effect.map(
    loadAll(payloads),
    ([all]) =>
      all.flatMap(({ settings, warnings }) => warnings.map((one) => `payloads.${settings.name}.schema: ${one}`))
  )
