// The names of the streams that keep one tenant's part of a stream with `per_tenant`. Pure.
// Logs and bookmarks store such a name. No declared stream has a colon, so no request can give one.
import { isTenantKey, type TenantKey } from "../../config/tenantNames.ts"

/** A bookmark separates its fields by spaces. */
export const tenantStreamName = (stream: string, tenant: TenantKey): string =>
  `${stream}:${tenant.replaceAll(" ", "+")}`

export const tenantOfStream = (name: string): TenantKey | undefined => {
  const key = name.slice(shownStream(name).length + 1).replaceAll("+", " ")
  return isTenantKey(key) ? key : undefined
}

/** The name in the settings, which readers see. */
export const shownStream = (name: string): string => name.split(":", 1)[0] ?? name
