// Declares the kinds of stored access rules that older nodes would ignore (cluster/membership/Restrictions.ts).
import type { NodeRecords } from "../../store/ReplicatedRecords.ts"
import { RuleDatabase } from "./RuleDatabase.ts"

export const claimRules = {
  name: "claim rules",
  title: "access rules with claims",
  since: "0.4.0",
  isOn: (_settings: unknown, { all }: NodeRecords): boolean =>
    all.some((records) => records instanceof RuleDatabase && records.hasClaimRules)
}

export const bindingRules = {
  name: "binding rules",
  title: "binding access rules",
  since: "0.5.0",
  isOn: (_settings: unknown, { all }: NodeRecords): boolean =>
    all.some((records) => records instanceof RuleDatabase && !records.set.binding.isEmpty)
}
