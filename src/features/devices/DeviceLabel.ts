// The label of a device: its display name, tags and note. All nodes share it.
import { Schema } from "effect"
import { jsonCodec, mergeByKey, type RecordKind } from "../../store/RecordKind.ts"

const DeviceLabel = Schema.Struct({
  /** The `clientKeyOf` of the device. */
  name: Schema.String,
  display_name: Schema.String,
  tags: Schema.Array(Schema.String),
  note: Schema.String
})
export type DeviceLabel = typeof DeviceLabel.Type

export const labelLimits = { operator: 1_000_000, tenant: 10_000, tenants: 1_000_000 }

export const deviceLabelKind: RecordKind<DeviceLabel> = {
  name: "device_label",
  title: "names of devices",
  since: "0.4.0",
  codec: jsonCodec(DeviceLabel),
  limit: () => labelLimits.operator + labelLimits.tenants,
  join: mergeByKey,
  deletion: "expires",
  damage: "report",
  backup: "whole",
  isExpendable: true,
  export: "warn"
}
