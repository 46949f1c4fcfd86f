// `[auth_certificate]`: which client certificates are logins.
import { text, wordList } from "../../settingCodecs.ts"
import { setting } from "../../table.ts"
import { authenticatorType } from "../authenticatorType.ts"

export const declaration = authenticatorType({
  explanation: `
    The authenticator "certificate": a client may connect from any address with a certificate that the listener has
    verified (listeners.*.ca, client_certificate). Its user name is the common name. With the listener's certificate_as
    = "user_name_dn" or "user_name_san" it is the subject or an alternative name, and no common name is needed.`,
  checks: "client_certificate",
  howToRevoke: "The broker cannot revoke a certificate of another CA. Add it to the CRL of the listener.",
  fields: {
    listeners: setting("listeners", "Listeners", wordList("names of listeners"), [])`
      The names of the listeners on which a certificate is a login. Empty = all that verify client certificates.`,
    commonNameRegex: setting("common_name_regex", "Pattern of the common name", text("a regular expression"), "")`
      The whole common name must match this expression. "" = any.`
  }
})
