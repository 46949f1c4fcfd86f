// Finds the stored keys that members of an earlier release do not know. Such a member applies no revision that has one.
import { isTree } from "../../config/SettingsSource.ts"
import type { StoredValues } from "../../config/stored/Revision.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"

/** True for the settings that the first release with stored settings lacks. */
const isNewer = ([key, value]: readonly [string, unknown]): boolean =>
  /^quotas\.|\.refuse_control_characters$/.test(key) ||
  (key === "authorization.sources" && [value].flat().some((one) => isTree(one) && "rules" in one)) ||
  (key === "auto_subscribe.topics" && [value].flat().some((one) => isTree(one) && ("users" in one || "zones" in one)))

/** Members tell each other their uniform settings, and these show their release. */
export const unknownKeys = (
  { clusteredNode }: ManagedNode,
  values: StoredValues
): ReadonlyArray<{ readonly member: string; readonly keys: ReadonlyArray<string>; readonly message: string }> => {
  const keys = [...values].filter(isNewer).map(([key]) => key)
  const message =
    `Its release does not know ${keys.join(", ")}, so it applies no further stored settings and may let ` +
    "other clients in. Upgrade it, or unset these keys."
  return [...(keys.length > 0 && clusteredNode?.introductions.details) || []]
    .filter(([, { settings }]) => settings.get("admin.stored_settings") === "on" && !settings.has("quotas.connections"))
    .map(([member]) => ({ member, keys, message }))
}
