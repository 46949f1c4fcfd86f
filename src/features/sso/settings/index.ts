// Declares the settings of single sign-on.
import type { SettingsDeclaration } from "../../../config/SettingsDeclaration.ts"
import { sso } from "./sso.ts"
import { ssoErrors, ssoWarnings } from "./ssoErrors.ts"

declare module "../../../config/Settings.ts" {
  interface Settings {
    readonly sso: typeof sso.defaults
  }
}

export const settings: SettingsDeclaration = {
  tables: () => ({ sso: { ...sso, category: "Authentication", place: ["auth_ldap", 10] } }),
  errors: ({ sso }) => ssoErrors(sso),
  warnings: ({ sso }) => ssoWarnings(sso),
  fileChecks: { isNeeded: ({ sso }) => sso.issuer !== "", load: () => import("./fileChecks.ts") }
}
