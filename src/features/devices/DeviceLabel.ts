// The label of a device: its display name, tags and note. All nodes share it.
import { Schema } from "effect"
import { shownTenant, tenantOfSession } from "../../config/sessionIds.ts"
import { jsonCodec, mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { fixedCounts } from "../../store/RecordShare.ts"

const DeviceLabel = Schema.Struct({
  /** The `clientKeyOf` of the device. */
  name: Schema.String,
  display_name: Schema.String,
  tags: Schema.Array(Schema.String),
  note: Schema.String
})
export type DeviceLabel = typeof DeviceLabel.Type

const labelLimits = { operator: 1_000_000, tenant: 10_000, tenants: 1_000_000 }

export const deviceLabelKind: RecordKind<DeviceLabel> = {
  name: "device_label",
  title: "names of devices",
  codec: jsonCodec(DeviceLabel),
  limit: () => labelLimits.operator + labelLimits.tenants,
  share: {
    by: "tenant",
    tenantOf: ({ name }) => tenantOfSession(name),
    tenantNameIn: (key) => shownTenant(key).tenant,
    countError: fixedCounts("labels of devices", labelLimits)
  },
  join: mergeByKey,
  deletion: "expires",
  damage: "report",
  backup: "whole",
  isExpendable: true
}
