import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"

export const settings: SettingsDeclaration = {}
