// Declares the quota `byte_rate` as a feature that older nodes would ignore (cluster/membership/Restrictions.ts).
import type { Settings } from "../../config/Settings.ts"
import type { NodeRecords } from "../../store/ReplicatedRecords.ts"
import { Tenants } from "./Tenants.ts"

export const hasByteRate = ({ byte_rate }: { readonly byte_rate?: number | "default" | undefined }): boolean =>
  typeof byte_rate === "number" && byte_rate > 0

export const byteRateQuotas = {
  name: "byte rate quotas",
  title: "quotas for bytes per second",
  since: "0.5.0",
  isOn: ({ quotas, tenant_quotas }: Settings, { all }: NodeRecords): boolean =>
    [quotas, tenant_quotas, ...quotas.users].some(hasByteRate) ||
    all.some((records) => records instanceof Tenants && [...records.all()].some((one) => hasByteRate(one.quotas)))
}
