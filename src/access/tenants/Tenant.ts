// A tenant, and its record in the store. The record of a removed tenant stays as a marker with the next generation.
import { Schema } from "effect"
import type { Quota } from "../../config/sections/quotas.ts"
import { isTenantKey, isTenantName, type TenantKey, tenantKey } from "../../config/tenantNames.ts"
import type { RecordRow } from "../../store/Engine.ts"
import { jsonCodec, mergeByKey, type RecordKind } from "../../store/RecordKind.ts"

export type TenantQuota = Quota | "history_bytes"

/** A missing quota has its default, and 0 means no quota. */
export type TenantQuotas = { readonly [Name in TenantQuota]?: number | undefined }

export interface Tenant {
  readonly name: string
  /** 1 for the first tenant of this name. Nodes that create a tenant at the same time agree on it. */
  readonly generation: number
  /** In ms since 1970. */
  readonly createdAt: number
  readonly isSuspended: boolean
  readonly quotas: TenantQuotas
  /** True if a first login has created the tenant, and nobody has changed it since. */
  readonly isAutomatic?: boolean | undefined
  /** When the last tenant of this name was removed, in ms since 1970. A later tenant of that name keeps it. */
  readonly removedAt?: number | undefined
  /** When the first tenant of this name was created. Set and kept like `removedAt`. */
  readonly firstCreatedAt?: number | undefined
  /** True for the marker of a removed tenant. */
  readonly isRemoved?: boolean | undefined
}

export const keyOfTenant = ({ generation, name }: Tenant): TenantKey => tenantKey(name, generation)

/** For the records that belong to a tenant. */
export const StoredTenantKey = Schema.String.pipe(Schema.refine(isTenantKey))

const Stored = Schema.Struct({
  name: Schema.String.check(Schema.makeFilter(isTenantName)),
  generation: Schema.Int.check(Schema.isGreaterThan(0)),
  createdAt: Schema.Finite,
  isSuspended: Schema.Boolean,
  quotas: Schema.Record(Schema.String, Schema.UndefinedOr(Schema.Finite)),
  isAutomatic: Schema.optional(Schema.Boolean),
  removedAt: Schema.optional(Schema.Finite),
  firstCreatedAt: Schema.optional(Schema.Finite),
  isRemoved: Schema.optional(Schema.Boolean)
}).pipe(Schema.encodeKeys({
  createdAt: "created_at",
  isSuspended: "suspended",
  isAutomatic: "automatic",
  removedAt: "removed_at",
  firstCreatedAt: "first_created_at",
  isRemoved: "removed"
}))

const codec = jsonCodec<Tenant>(Stored)

/** A removal from outside the cluster must not end the cluster's tenant of that name. */
const withoutRemoval = (row: RecordRow): ReadonlyArray<RecordRow> => {
  const tenant = codec.decode(row.key, row.value)
  if (tenant === undefined) return [row]
  return tenant.isRemoved === true ? [] : [{ ...row, value: codec.encode({ ...tenant, removedAt: undefined }) }]
}

export const tenantKind: RecordKind<Tenant> = {
  name: "tenant",
  title: "tenants",
  codec,
  limit: ({ tenants }) => tenants.maxTenants,
  share: { by: "broker", rule: "Each tenant has one record, and logins stop at tenants.create_up_to." },
  join: { ...mergeByKey, kept: (rows, merge) => mergeByKey.kept(rows, merge).flatMap(withoutRemoval) },
  deletion: "permanent",
  damage: "lock",
  backup: "whole"
}
