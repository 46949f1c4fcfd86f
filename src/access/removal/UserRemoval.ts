// The marker of a user that was removed with its data. Each node deletes that data once, when it gets the marker.
import { Schema } from "effect"
import { Signal } from "../../base/std/hooks.ts"
import { surplusOf } from "../../base/std/Shares.ts"
import { isTenantKey, tenantNameIn } from "../../config/tenantNames.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import { NamedRecords, type RecordJournal } from "../../store/ReplicatedRecords.ts"

export const UserRemoval = Schema.Struct({
  name: Schema.String,
  /** The key of the user's tenant. */
  tenant: Schema.optional(Schema.String),
  /** In ms since 1970. */
  removed_at: Schema.Finite
})
export type UserRemoval = typeof UserRemoval.Type

/** At the limit the oldest marker of the tenant with the most gives way. The operator counts as one more tenant. */
const maxMarkers = 100_000
/** From here on, a tenant's own request replaces its oldest marker. */
const maxOfTenant = 1_000

export const userRemovalKind: RecordKind<UserRemoval> = {
  name: "user_removal",
  title: "markers of removed users",
  codec: jsonCodec(UserRemoval),
  limit: () => maxMarkers,
  share: {
    by: "tenant",
    tenantOf: ({ tenant }) => isTenantKey(tenant) ? tenant : undefined,
    tenantNameIn,
    // `UserMarkers.add` replaces an old marker.
    countError: () => undefined
  },
  // The users of another cluster are other users.
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "expires",
  damage: "report",
  backup: "whole"
}

export class UserMarkers<Marker extends UserRemoval> extends NamedRecords<Marker> {
  readonly changed = new Signal<[name: string]>()

  constructor(journal: RecordJournal, kind: RecordKind<Marker>) {
    super(journal, kind, () => maxMarkers)
  }

  add(marker: Marker, by: "operator" | "tenant"): void {
    if (this.find(marker.name) === undefined && (by === "tenant" || this.isFull)) {
      const all = [...this.all()]
      const own = all.filter(({ tenant }) => tenant === marker.tenant)
      if (by === "tenant" && own.length >= maxOfTenant) this.removeOneOf(own)
      else if (this.isFull) this.removeOneOf(all)
    }
    this.put(marker)
  }

  private removeOneOf(markers: ReadonlyArray<UserRemoval>): void {
    const oldestFirst = markers.toSorted((one, other) => one.removed_at - other.removed_at)
    for (const { name } of surplusOf(oldestFirst, ({ tenant }) => tenant, 1)) this.remove(name)
  }

  protected override write(name: string, marker: Marker): number {
    const batch = super.write(name, marker)
    this.changed.emit(name)
    return batch
  }

  protected override erase(name: string): number {
    const batch = super.erase(name)
    this.changed.emit(name)
    return batch
  }
}

export class UserRemovals extends UserMarkers<UserRemoval> {
  constructor(journal: RecordJournal) {
    super(journal, userRemovalKind)
  }
}
