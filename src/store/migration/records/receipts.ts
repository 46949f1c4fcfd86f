// The requests for receipts. 0.5.0 did not describe the publisher of the outcome messages.
import * as Predicate from "effect/Predicate"
import { isTenantKey, tenantMountpoint, tenantNameOf } from "../../../config/tenantNames.ts"
import { changingJson } from "./RecordMigration.ts"

type Requested = { readonly [Name in "author" | "by" | "outcomeTopic" | "owner"]?: unknown }

/**
 * Adds the `subjectText` of the publisher (broker/publish/storedSubject.ts). The request shows only its user and its
 * tenant. It also takes a request that a node of 0.5.0 hands over.
 */
export const withRequester = <Request extends Requested>(request: Request): Request => {
  const { author, by, outcomeTopic, owner } = request
  if (outcomeTopic === undefined || by !== undefined) return request
  const [userName, tenant] = [after("user ", author), after("tenant ", owner)]
  const mountpoint = isTenantKey(tenant) ? tenantMountpoint(tenantNameOf(tenant)) : ""
  return { ...request, by: JSON.stringify([userName ?? null, "", "", null, false, mountpoint]) }
}

const after = (prefix: string, text: unknown): string | undefined =>
  typeof text === "string" && text.startsWith(prefix) ? text.slice(prefix.length) : undefined

/** The first record of a receipt is `[receivers, [request, ...]]`. */
export const currentReceipt = changingJson((record) => {
  const [receivers, head]: ReadonlyArray<unknown> = Array.isArray(record) ? record : []
  const [request, ...rest]: ReadonlyArray<unknown> = Array.isArray(head) ? head : []
  const current = Predicate.isObject(request) ? withRequester(request) : request
  return current === request ? undefined : [receivers, [current, ...rest]]
})
