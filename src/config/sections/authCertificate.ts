// `[auth_certificate]`: which client certificates are sufficient to connect.
import { text, textList } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

export interface AuthCertificateSettings {
  /** Names of listeners. Empty = all that verify client certificates. */
  readonly listeners: ReadonlyArray<string>
  /** Must match the whole common name; "" = any. */
  readonly commonNameRegex: string
}

export const authCertificateDefaults: AuthCertificateSettings = { listeners: [], commonNameRegex: "" }

export const authCertificate: Fields<AuthCertificateSettings> = {
  listeners: ["listeners", textList("names of listeners", (value) => value !== "")],
  commonNameRegex: ["common_name_regex", text("a regular expression", (value) => !value.includes("\0"))]
}
