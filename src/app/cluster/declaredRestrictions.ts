// The features that an older node would ignore (cluster/membership/Restrictions.ts). A new one needs only its line here.
import { Context } from "effect"
import type { Restriction } from "../../cluster/membership/Restrictions.ts"

export const DeclaredRestrictions = Context.Reference<ReadonlyArray<Restriction>>("emqttd/DeclaredRestrictions", {
  defaultValue: () => []
})
