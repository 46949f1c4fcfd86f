// `[auth_ldap]`: users in an LDAP directory.
import { allowedTenants } from "../../grants.ts"
import { integer, secret, text, trueOrFalse } from "../../settingCodecs.ts"
import { setting } from "../../table.ts"
import { address, authenticatorType, backendFields, template } from "../authenticatorType.ts"

const entryName = text("the name of an entry")

const attribute = text("the name of an attribute", (value) => /^[A-Za-z0-9;-]*$/.test(value))

/** The broker checks a password by a bind. The entry's name comes from a template or from a search. */
export const declaration = authenticatorType({
  database: "ldap",
  explanation: `
    The authenticator "ldap": the broker checks a password by logging in to the directory with it. dn and search_filter
    may have %u, %c, %a, %C and %d. Each is escaped, so it can only be a value.`,
  fields: {
    url: setting("url", "URL", address(["ldap", "ldaps", "ldapi"], "ldap://host:389"), "")`
      The address of the LDAP server. "ldap://host:389", "ldaps://host:636", or "ldapi://%2Frun%2Fslapd%2Fldapi" for a
      socket file.`,
    ...backendFields,
    password: setting("password", "Password", secret, "")`
      The password of the entry for searches: that of bind_dn, or "file://PATH" for a file with it. It does not appear
      in logs or dumps.`,
    poolSize: setting("pool_size", "Connections", integer(1, 256), 8)`
      Number of connections, {range}.`,
    tls: setting("start_tls", "Use StartTLS", trueOrFalse, false, "trust")`
      Whether the connection must use TLS (StartTLS) on ldap:// and ldapi://.`,
    dn: setting("dn", "Entry of the user", template, "")`
      The entry whose password is checked, such as "uid=%u,ou=people,dc=example,dc=org". "" = the broker searches for
      the entry. If dn is set, the broker cannot distinguish an unknown name from a wrong password, so it asks no
      further authenticator.`,
    searchBase: setting("search_base", "Search base", entryName, "")`
      The search begins at this entry and includes all entries below it.`,
    searchFilter: setting("search_filter", "Search filter", template, "(uid=%u)")`
      The filter for the client's entry. If no entry matches, the next authenticator is asked. If two match, the client
      is rejected.`,
    bindDn: setting("bind_dn", "Entry for searches", entryName, "")`
      The entry that the broker uses to search; "" = it searches anonymously.`,
    userNameAttribute: setting("user_name_attribute", "Attribute with the user name", attribute, "uid")`
      The attribute of the found entry that becomes the user name. The directory may accept "BOB" for "bob", but access
      rules do not. "" = the attribute that search_filter compares with %u.`,
    tenantAttribute: setting("tenant_attribute", "Attribute with the tenant", attribute, "")`
      The attribute of the user's entry with its tenant, such as "o"; "" = none. A client is rejected if it has no value
      or several. Choose one that users cannot change.`,
    allowedTenants,
    superGroup: setting("super_group", "Group of superusers", entryName, "")`
      The entry of a group (member, uniqueMember) whose members are superusers. "" = none.`
  }
})

export type AuthLdapSettings = typeof declaration.defaults
