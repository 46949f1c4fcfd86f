// The message rules start before the node joins its cluster, so they find the cluster's version by this key.
import { Context } from "effect"

export class VersionService
  extends Context.Service<VersionService, { readonly isCurrent: boolean }>()("emqttd/MessageRulesVersion") {}
