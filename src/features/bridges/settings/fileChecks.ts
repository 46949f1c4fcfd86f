// Warns of the files that bridges name.
import type { FileChecks } from "../../../config/SettingsDeclaration.ts"
import { checkBridges } from "../remoteAccess.ts"

export const warnings: Required<FileChecks>["warnings"] = ({ bridges }) => checkBridges(bridges)
