// Each node has its own usage records. If the cluster loses a store, the sums up to that day lack them for good. All
// nodes share the record of this gap.
import { Schema } from "effect"
import { jsonCodec, type RecordKind } from "../../../store/RecordKind.ts"

const UsageGap = Schema.Struct({
  /** The member that had the store. */
  name: Schema.String,
  /** The last day that the store may have counted. */
  until: Schema.String
})

export const usageGapKind: RecordKind<typeof UsageGap.Type> = {
  name: "usage_gap",
  title: "gaps in the usage",
  codec: jsonCodec(UsageGap),
  limit: () => 1_000,
  share: { by: "operator" },
  join: { needsConsent: () => false, kept: (rows) => rows },
  deletion: "expires",
  damage: "report",
  backup: "whole",
  isExpendable: true
}
