// Finds the alerts about the stored settings of this node. overview/handlers.ts lists it.
import { isTree } from "../../config/SettingsSource.ts"
import type { StoredValues } from "../../config/stored/Revision.ts"
import { fixedAt } from "../../config/stored/withStored.ts"
import type { FoundConcern } from "../overview/api.ts"
import { type ManagedNode, nodeName } from "../server/ManagedNode.ts"
import { insteadOfLatest } from "./stored/usableSettings.ts"

const someOf = (keys: ReadonlyArray<string>): string =>
  keys.slice(0, 5).join(", ") + (keys.length > 5 ? ` and ${keys.length - 5} more` : "")

/** Such a member does not tell the others the value of admin.stored_settings. A recovery broker sends no settings. */
const ofEarlierReleases = ({ clusteredNode }: ManagedNode): ReadonlyArray<string> =>
  [...clusteredNode?.links.peers.values() ?? []].filter(({ name, version }) => {
    const told = clusteredNode?.introductions.details.get(name)?.settings ?? new Map()
    return version < 2 || (told.size > 0 && !told.has("admin.stored_settings"))
  }).map(({ name }) => name)

export function* settingsConcerns(node: ManagedNode): Iterable<FoundConcern> {
  const { inForce, mode, revisions, state: { faults, need_restart } } = node.nodeSettings
  const { latest } = revisions
  const kind = "settings"
  if (faults.length > 0) {
    const instead = mode === "on" ? ` ${insteadOfLatest(inForce)}` : ""
    const message = `It has not applied revision ${latest.number}: ${faults.slice(0, 3).join("; ")}.${instead}`
    yield { kind, subject: nodeName(node), message }
  }
  for (const subject of latest.values.size === 0 ? [] : ofEarlierReleases(node)) {
    yield { kind, subject, message: "Its release has no stored settings, so it may let other clients in. Upgrade it." }
  }
  for (const { member, message } of unknownKeys(node, latest.values)) {
    yield { kind, subject: `release of ${member}`, message }
  }
  for (const [{ author, id, node: maker, time }, keys] of revisions.unsettled) {
    const message =
      `${author} made it on ${maker} while the cluster was split, and it conflicts with another revision. ` +
      `The settings now differ in ${someOf(keys)}. Compare them with: emqttd ctl config diff ${id}. ` +
      `Set these keys again, or accept the result with: emqttd ctl config restore ${latest.number}`
    yield { kind, subject: `revision ${id}`, message, since: time }
  }
  if (need_restart.length > 0) {
    yield {
      kind,
      subject: `restart of ${nodeName(node)}`,
      message: `These changes wait for it: ${someOf(need_restart)}.`
    }
  }
  const overridden = [...latest.values.keys()].flatMap((key) => {
    const origin = fixedAt(inForce.base, key)
    return origin === undefined ? [] : [`${key} (${origin})`]
  })
  if (overridden.length > 0 && mode === "on") {
    const message = `These keys are stored, but the node sets them itself: ${
      someOf(overridden)
    }. Remove one of the two.`
    yield { kind, subject: `overridden on ${nodeName(node)}`, message }
  }
}

/** True for the settings that the first release with stored settings lacks. */
const isNewer = ([key, value]: readonly [string, unknown]): boolean =>
  /^quotas\.|\.refuse_control_characters$/.test(key) ||
  /^acme\.|^http(?:_listeners\..+)?\.acme$|^listeners\..+\.max_record_size$/.test(key) ||
  (key === "authorization.sources" && [value].flat().some((one) => isTree(one) && "rules" in one)) ||
  (key === "auto_subscribe.topics" && [value].flat().some((one) => isTree(one) && ("users" in one || "zones" in one)))

/**
 * Finds the stored keys that members of an earlier release do not know. Such a member applies no revision that has one.
 * Members tell each other their uniform settings, and these show their release.
 */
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
