// Finds the settings that are not in force on this node, or differ between the members.
import packageJson from "../../../package.json" with { type: "json" }
import { someOf } from "../../base/std/text.ts"
import type { StoredValues } from "../../config/stored/Revision.ts"
import { fixedAt } from "../../config/stored/withStored.ts"
import { type Finding, thisNode } from "../../metrics/Alerts.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { reloadFailed, settingsDiffer, settingsNotApplied, settingsNotInForce, settingsWarning } from "./alerts.ts"
import { insteadOfLatest } from "./stored/usableSettings.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "extensions" | "nodeSettings" | "services">

function* ofStored(node: Parts<"clusteredNode" | "nodeSettings" | "services">): Iterable<Finding> {
  const { errors, inForce, mode, revisions } = node.nodeSettings
  const { latest } = revisions
  if (errors.length > 0 || (mode === "on" && inForce.revision.id !== latest.id)) {
    const instead = mode === "on" ? ` ${insteadOfLatest(inForce)}` : ""
    const reasons = errors.slice(0, 3).join("; ") || "the attempt has not ended. If this lasts, restart the node"
    const message = `It has not applied revision ${latest.number}: ${reasons}.${instead}`
    yield { kind: settingsNotApplied, subject: thisNode, message }
  }
  const kind = settingsDiffer
  for (const { member, message } of unknownKeys(node, latest.values)) {
    yield { kind, subject: `release of ${member}`, message }
  }
  for (const [{ author, id, node: maker, time }, keys] of revisions.unsettled) {
    const message =
      `${author} made it on ${maker} while the cluster was split, and it conflicts with another revision. ` +
      `The settings now differ in ${someOf(keys)}. Compare them with: emqttd ctl config diff ${id}. ` +
      `Set these keys again, or accept the result with: emqttd ctl config restore ${latest.number}`
    yield { kind, subject: `revision ${id}`, message, since: node.services.scheduler.clock.fromSystemTime(time) }
  }
}

function* ofNotInForce(node: Parts<"currentSettings" | "nodeSettings" | "services">): Iterable<Finding> {
  const { inForce, mode, needRestart, revisions: { latest } } = node.nodeSettings
  const kind = settingsNotInForce
  if (needRestart.length > 0) {
    yield {
      kind,
      subject: `restart of ${nodeName(node)}`,
      message: `These changes wait for a restart: ${someOf(needRestart)}.`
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

function* ofExtensions({ currentSettings, extensions }: Needs): Iterable<Finding> {
  for (const { key, message } of extensions.hooks.flatMap((hooks) => hooks.notInForce?.(currentSettings) ?? [])) {
    yield { kind: settingsNotInForce, subject: key, message: `${key}: ${message}` }
  }
}

function* ofReload(node: Parts<"currentSettings" | "nodeSettings" | "services">): Iterable<Finding> {
  const { reloadErrors: errors } = node.nodeSettings
  if (errors.length === 0) return
  const message = `The last reload has failed: ${errors.slice(0, 3).join("; ")}`
  yield { kind: reloadFailed, subject: `reload of ${nodeName(node)}`, message, count: errors.length }
}

function* ofWarnings(node: Parts<"currentSettings" | "nodeSettings" | "services">): Iterable<Finding> {
  const { warnings } = node.nodeSettings.inForce.loaded
  if (warnings.length === 0) return
  const subject = `warnings of ${nodeName(node)}`
  yield { kind: settingsWarning, subject, message: warnings.slice(0, 3).join("; "), count: warnings.length }
}

export const checks: ReadonlyArray<AlertCheck<Needs>> = [
  { kinds: [settingsNotApplied, settingsDiffer], find: ofStored },
  { kinds: [settingsNotInForce], find: (node) => [...ofNotInForce(node), ...ofExtensions(node)] },
  { kinds: [reloadFailed], find: ofReload },
  { kinds: [settingsWarning], find: ofWarnings }
]

/** The settings that this release has added. Tests add their own. */
export const newKeys: Array<RegExp> = [/^authentication\.recheck_interval$/]

/**
 * Finds the stored keys that members of an earlier release do not know. Such a member applies no revision that has one.
 */
export const unknownKeys = (
  { clusteredNode }: Parts<"clusteredNode">,
  values: StoredValues
): ReadonlyArray<{ readonly member: string; readonly keys: ReadonlyArray<string>; readonly message: string }> =>
  [...clusteredNode?.introductions.details ?? []].flatMap(([member, { settings }]) => {
    const version = clusteredNode?.introductions.known.get(member)?.version ?? packageJson.version
    if (version === packageJson.version || settings.get("admin.stored_settings") !== "on") return []
    const keys = [...values.keys()].filter((key) => newKeys.some((pattern) => pattern.test(key)))
    const message =
      `Its release does not know ${keys.join(", ")}, so it applies no further stored settings and may let ` +
      "other clients in. Upgrade it, or unset these keys."
    return keys.length === 0 ? [] : [{ member, keys, message }]
  })
