// Finds what a new tenant would share with the clients that the broker has already.
import { listenersAmongTenants } from "../../access/tenants/sharedMounts.ts"
import { mountpointFor } from "../../broker/session/mountpoint.ts"
import { tenantMountpoint, tenantsRoot } from "../../config/tenantNames.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"

/** Refuses a name whose topics are the mount point of a stored user, a listener or a connected client. */
export const sharingError = (
  { builtIn, currentSettings, listeners }: Parts<"builtIn" | "currentSettings" | "listeners">,
  name: string
): string | undefined => {
  const own = tenantMountpoint(name)
  const user = builtIn.users.find(name)?.name
  const isInUse = (listener: string) =>
    [...listeners.open].some(({ connections, settings }) =>
      settings.name === listener &&
      [...connections].some(({ mountpoint, subject }) => subject.tenant === undefined && mountpoint.startsWith(own))
    )
  const shared = listenersAmongTenants(currentSettings, name).find((one) =>
    mountpointFor(one.mountpoint, user ?? "", user)?.startsWith(own) === true || isInUse(one.name)
  )
  return shared &&
    `listeners.${shared.name}.mountpoint gives the topics ${own}# to clients without a tenant. ` +
      "Choose another name, or remove that mount point or its user first"
}

export const sharingWarnings = (
  { builtIn, currentSettings, retainer }: Parts<"builtIn" | "currentSettings" | "retainer">,
  name: string
): ReadonlyArray<string> => {
  const own = tenantMountpoint(name)
  const mounts = listenersAmongTenants(currentSettings, name)
  // The names are sorted, and every name with this prefix follows it.
  const [next] = builtIn.users.page(`${name}/`, 1)
  const hasRetained = retainer.root.child("tenants")?.child(name) !== undefined
  return [
    ...mounts.map((one) => `listeners.${one.name}.mountpoint now refuses a client that it would mount at ${own}`),
    !builtIn.tenants.wereUsed && mounts.length > 0 && `clients without a login can no longer use ${tenantsRoot}#`,
    hasRetained && `there are retained messages below ${own} already, and the tenant's clients may read them`,
    next?.name.startsWith(`${name}/`) === true && next.tenant === undefined &&
    `the user ${next.name} stays a user of the operator, although its name begins with ${name}/`
  ].filter((line) => line !== false)
}
