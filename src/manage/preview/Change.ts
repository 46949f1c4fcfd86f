// Describes a change whose costs are wanted, and the parts of a node that count them.
import type { Ban } from "../../access/bans/Ban.ts"
import type { RuleEdits } from "../../access/rules/RuleDatabase.ts"
import type { User } from "../../access/users/User.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { Parts } from "../server/NodeParts.ts"

/** A change of the records that all nodes share. It travels as JSON. Settings travel as in SettingsPeers.ts. */
export interface RecordChange {
  /** Only the clients and messages of this tenant count. */
  readonly scope?: TenantKey | undefined
  readonly ban?: Pick<Ban, "kind" | "value">
  readonly rules?: RuleEdits
  /** The restrictions that these users will have. */
  readonly users?: ReadonlyArray<Pick<User, "clientId" | "isDisabled" | "name">>
  readonly deletedUser?: { readonly name: string; readonly disconnects: boolean }
  /** `historyBytes` is its quota, or 0. */
  readonly tenant?: { readonly key: TenantKey; readonly isSuspended: boolean; readonly historyBytes: number }
}

export type CountingNode = Parts<
  | "authentication"
  | "bans"
  | "builtIn"
  | "currentSettings"
  | "delayed"
  | "listeners"
  | "rules"
  | "scheduler"
  | "sessions"
  | "streams"
>
