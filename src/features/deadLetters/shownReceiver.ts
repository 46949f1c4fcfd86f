// The fields that name a receiver in a response.
import type { Addressee } from "../../broker/session/giveUp.ts"
import { kindOf, shownId } from "../../config/sessionIds.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { type Scope, tenantField } from "../../manage/Scope.ts"
import type { ListedEntry } from "./api.ts"

export type ShownReceiver = Pick<ListedEntry, "kind" | "receiver" | "tenant">

export const shownReceiver = (scope: Scope, { isGroup, receiver }: Addressee, tenant?: TenantKey): ShownReceiver => {
  const shown = scope.isConfined ? {} : tenantField(tenant)
  if (isGroup === true) return { kind: "group", receiver: scope.shownFilter(receiver), ...shown }
  const kind = kindOf(receiver)
  if (kind === "client") return { kind, receiver: shownId(receiver), ...shown }
  return { kind: kind === "rule" ? "message_rule" : kind, receiver: receiver.split(":")[1] ?? "" }
}
