// `[auth_ldap]`: users in an LDAP directory. The broker checks a password by a bind. The entry's name comes from a
// template or from a search.
import { text, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"
import { backendDefaults, backendFields, type BackendSettings, template } from "./backend.ts"

/** `password` belongs to `bindDn`. `tls` turns on StartTLS if the address is not ldaps://. */
export interface AuthLdapSettings extends BackendSettings {
  /** A template such as "uid=%u,ou=people,dc=example,dc=org"; "" = search for the entry. */
  readonly dn: string
  readonly searchBase: string
  /** Such as "(uid=%u)". */
  readonly searchFilter: string
  /** The entry that the broker uses to search; "" = anonymous. */
  readonly bindDn: string
  /** This attribute of the found entry becomes the user name. "" keeps the name that the client sent. */
  readonly userNameAttribute: string
  /** The entry of a group whose members are superusers; "" = none. */
  readonly superGroup: string
}

export const authLdapDefaults: AuthLdapSettings = {
  ...backendDefaults,
  dn: "",
  searchBase: "",
  searchFilter: "(uid=%u)",
  bindDn: "",
  userNameAttribute: "uid",
  superGroup: ""
}

const name = text("the name of an entry", (value) => !value.includes("\0"))

export const authLdap: Fields<AuthLdapSettings> = {
  ...backendFields(["ldap", "ldaps", "ldapi"], "ldap://host:389"),
  tls: ["start_tls", truth],
  dn: ["dn", template],
  searchBase: ["search_base", name],
  searchFilter: ["search_filter", template],
  bindDn: ["bind_dn", name],
  userNameAttribute: [
    "user_name_attribute",
    text("the name of an attribute", (value) => /^[A-Za-z0-9;-]*$/.test(value))
  ],
  superGroup: ["super_group", name]
}
