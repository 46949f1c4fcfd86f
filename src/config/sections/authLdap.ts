// `[auth_ldap]`: users in an LDAP directory. The broker checks a password by a bind. The entry's name comes from a
// template or from a search.
import { integer, secret, text, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"
import { address, backendFields, template } from "./backend.ts"

const name = text("the name of an entry")

const attribute = text("the name of an attribute", (value) => /^[A-Za-z0-9;-]*$/.test(value))

export const authLdap = section({
  isLive: true,
  explanation: `
    The authenticator "ldap": the broker checks a password by logging in to the directory with it. dn and search_filter
    may have %u, %c, %a, %C and %d. Each is escaped, so it can only be a value.`,
  fields: {
    url: setting("url", address(["ldap", "ldaps", "ldapi"], "ldap://host:389"), "")`
      "ldap://host:389", "ldaps://host:636", or "ldapi://%2Frun%2Fslapd%2Fldapi" for a socket file.`,
    ...backendFields,
    password: setting("password", secret, "")`
      The password of bind_dn, or "file://PATH" for a file with it. It does not appear in logs or dumps.`,
    poolSize: setting("pool_size", integer(1, 256), 8)`
      Number of connections, {range}.`,
    tls: setting("start_tls", trueOrFalse, false, "trust")`
      true: the connection must use TLS (StartTLS) on ldap:// and ldapi://.`,
    dn: setting("dn", template, "")`
      The entry whose password is checked, such as "uid=%u,ou=people,dc=example,dc=org". "" = the broker searches for
      the entry. If dn is set, the broker cannot distinguish an unknown name from a wrong password, so it asks no
      further authenticator.`,
    searchBase: setting("search_base", name, "")`
      The search begins at this entry and includes all entries below it.`,
    searchFilter: setting("search_filter", template, "(uid=%u)")`
      The filter for the client's entry. If no entry matches, the next authenticator is asked. If two match, the client
      is rejected.`,
    bindDn: setting("bind_dn", name, "")`
      The entry that the broker uses to search; "" = it searches anonymously.`,
    userNameAttribute: setting("user_name_attribute", attribute, "uid")`
      The attribute of the found entry that becomes the user name. The directory may accept "BOB" for "bob", but access
      rules do not. "" = the attribute that search_filter compares with %u.`,
    superGroup: setting("super_group", name, "")`
      The entry of a group (member, uniqueMember) whose members are superusers. "" = none.`
  }
})

export type AuthLdapSettings = typeof authLdap.defaults
