// Declares tenants as a feature that older nodes would ignore (cluster/membership/Restrictions.ts).
import type { Settings } from "../../config/Settings.ts"
import type { NodeRecords } from "../../store/ReplicatedRecords.ts"
import { Tenants } from "./Tenants.ts"

export const usedTenants = {
  name: "tenants",
  title: "tenants",
  since: "0.4.0",
  isOn: (_settings: Settings, { all }: NodeRecords): boolean =>
    all.some((records) => records instanceof Tenants && records.size > 0)
}
