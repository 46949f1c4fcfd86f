// `[auth_certificate]`: which client certificates are sufficient to connect.
import { text, textList } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const authCertificate = section({
  isLive: true,
  explanation: `
    The authenticator "certificate": a client may connect from any address with a certificate that the listener has
    verified (listeners.*.ca, client_certificate). Its user name is the common name, or the subject if the listener has
    certificate_as = "user_name_dn".`,
  fields: {
    listeners: setting("listeners", textList("names of listeners"), [])`
      Names of listeners. Empty = all that verify client certificates.`,
    commonNameRegex: setting("common_name_regex", text("a regular expression"), "")`
      The whole common name must match this expression. "" = any.`
  }
})

export type AuthCertificateSettings = typeof authCertificate.defaults
