// The names, keys and topics of tenants. Pure.
// Invariant: all that is stored for a tenant has its key, so a later tenant of the same name inherits nothing.

/** The name and the generation of a tenant, as in "acme@1". */
export type TenantKey = `${string}@${number}`

/** Capitals and inner spaces are for the O and OU of certificates. No name has a character that a key or topic needs. */
const namePattern = /^[A-Za-z0-9](?:[A-Za-z0-9_. -]{0,61}[A-Za-z0-9_.-])?$/

export const isTenantName = (name: string): boolean => namePattern.test(name)

export const tenantNameError = (name: string): string | undefined =>
  isTenantName(name)
    ? undefined
    : `the name of a tenant has 1 to 63 ASCII letters, digits, inner spaces, "_", "." and "-", and begins with a letter or digit`

export const tenantKey = (name: string, generation: number): TenantKey => `${name}@${generation}`

export const tenantNameOf = (key: TenantKey): string => key.slice(0, key.lastIndexOf("@"))

export const isTenantKey = (text: unknown): text is TenantKey =>
  typeof text === "string" && /@[1-9]\d{0,14}$/.test(text) && isTenantName(text.slice(0, text.lastIndexOf("@")))

/** The topics of all tenants begin with this. */
export const tenantsRoot = "tenants/"

export const tenantMountpoint = (name: string): string => `${tenantsRoot}${name}/`

/** Returns the name of the tenant whose mount point the topic would be in. That tenant need not exist. */
export const tenantOfTopic = (topic: string): string | undefined => {
  if (!topic.startsWith(tenantsRoot)) return undefined
  const end = topic.indexOf("/", tenantsRoot.length)
  return end <= tenantsRoot.length ? undefined : topic.slice(tenantsRoot.length, end)
}

/** A Response Topic as the tenant with this mount point sees it. Undefined if it names another tenant. */
export const responseTopicWithin = (mountpoint: string, topic: string): string | undefined =>
  topic.startsWith(mountpoint)
    ? topic.slice(mountpoint.length) || undefined
    : tenantOfTopic(topic) === undefined
    ? topic
    : undefined

/** The name of a tenant's user for logins, access rules, bans and lists, as in "acme/dev1". */
export const qualifiedUserName = (tenantName: string, shortName: string): string => `${tenantName}/${shortName}`

/** The user name within its tenant. Without a tenant it stays as it is. */
export const shortUserName = (userName: string, tenant: TenantKey | undefined): string =>
  tenant === undefined ? userName : userName.slice(tenant.lastIndexOf("@") + 1)

/** The TENANT of TENANT/NAME. That tenant need not exist. */
export const tenantNameIn = (name: string): string | undefined => {
  const end = name.indexOf("/")
  return end > 0 ? name.slice(0, end) : undefined
}

/** Reads a name from a request or a command, which may give NAME or TENANT/NAME. Without a tenant it stays as it is. */
export const parseName = (
  given: string,
  tenantName: string | undefined
): { readonly short: string; readonly full: string } => {
  if (tenantName === undefined) return { short: given, full: given }
  const short = tenantNameIn(given) === tenantName ? given.slice(tenantName.length + 1) : given
  return { short, full: qualifiedUserName(tenantName, short) }
}
