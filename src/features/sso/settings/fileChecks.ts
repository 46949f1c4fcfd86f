// Checks the files that `[sso]` names.
import { Effect } from "effect"
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { checkSsoFiles } from "../readSsoFiles.ts"

export const errors: Required<FileChecks>["errors"] = ({ sso }) =>
  Effect.match(checkSsoFiles(sso), {
    onFailure: ({ key, message }) => [{ key, message, line: message }],
    onSuccess: () => []
  })
