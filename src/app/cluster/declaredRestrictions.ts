// Lists what an older node would ignore (cluster/membership/Restrictions.ts). A feature declares its own restrictions.
import { Context } from "effect"
import { rotatedCas } from "../../access/certificates/rotatedCas.ts"
import { declaredLeaks } from "../../access/leaks/Leaks.ts"
import { removalOfUsers } from "../../access/removal/UserRemoval.ts"
import { bindingRules, claimRules } from "../../access/rules/ruleRestrictions.ts"
import { byteRateQuotas } from "../../access/tenants/byteRateQuotas.ts"
import { limitedSources } from "../../access/tenants/sourceGrants.ts"
import { usedTenants } from "../../access/tenants/usedTenants.ts"
import { largeUploads } from "../../access/uploads/Uploads.ts"
import { restrictedUsers } from "../../access/users/restrictedUsers.ts"
import { sessionHolders } from "../../access/users/UserDeletions.ts"
import type { Restriction } from "../../cluster/membership/Restrictions.ts"
import { features } from "../features.ts"

const alternativeNames: Restriction = {
  name: "alternative names",
  title: "logins by a certificate's alternative name",
  since: "0.4.0",
  isOn: ({ listeners }) => listeners.some(({ certificateAs }) => certificateAs.endsWith("_san"))
}

export const DeclaredRestrictions = Context.Reference<ReadonlyArray<Restriction>>("emqttd/DeclaredRestrictions", {
  defaultValue: () => [
    alternativeNames,
    byteRateQuotas,
    bindingRules,
    claimRules,
    declaredLeaks,
    largeUploads,
    limitedSources,
    ...features.flatMap(({ restrictions = [] }) => restrictions),
    restrictedUsers,
    removalOfUsers,
    rotatedCas,
    sessionHolders,
    usedTenants
  ]
})
