// Finds the settings that are not in force on this node, or differ between the members.
import { someOf } from "../../base/std/text.ts"
import { fixedAt } from "../../config/stored/withStored.ts"
import { type Finding, thisNode } from "../../metrics/Alerts.ts"
import type { AlertCheck } from "../health/AlertCheck.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import { reloadFailed, settingsDiffer, settingsNotApplied, settingsNotInForce, settingsWarning } from "./alerts.ts"
import { insteadOfLatest } from "./stored/usableSettings.ts"

type Needs = Parts<"clusteredNode" | "currentSettings" | "extensions" | "nodeSettings" | "services">

function* ofStored(node: Parts<"nodeSettings" | "services">): Iterable<Finding> {
  const { errors, inForce, mode, revisions } = node.nodeSettings
  const { latest } = revisions
  if (errors.length > 0 || (mode === "on" && inForce.revision.id !== latest.id)) {
    const instead = mode === "on" ? ` ${insteadOfLatest(inForce)}` : ""
    const reasons = errors.slice(0, 3).join("; ") || "the attempt has not ended. If this lasts, restart the node"
    const message = `It has not applied revision ${latest.number}: ${reasons}.${instead}`
    yield { kind: settingsNotApplied, subject: thisNode, message }
  }
  const kind = settingsDiffer
  for (const [{ author, id, node: maker, time }, keys] of revisions.unsettled) {
    const message =
      `${author} made it on ${maker} while the cluster was split, and it conflicts with another revision. ` +
      `The settings now differ in ${someOf(keys)}. Compare them with: emqttd ctl config diff ${id}. ` +
      `Set these keys again, or accept the result with: emqttd ctl config restore ${latest.number}`
    yield { kind, subject: `revision ${id}`, message, since: node.services.scheduler.clock.fromSystemTime(time) }
  }
}

/** An upgrade may take this long after the start of a node, in ms. */
const upgradeMillis = 86_400_000

function* ofVersion(
  { clusteredNode, services: { scheduler } }: Parts<"clusteredNode" | "services">
): Iterable<Finding> {
  if (clusteredNode?.state !== "member") return
  const { version } = clusteredNode
  if (scheduler.now - version.startedAt < upgradeMillis || version.heldBackBy.length === 0) return
  const message = `An upgrade is unfinished, so the cluster refuses new settings and features. ${version.advice}.`
  yield { kind: settingsDiffer, subject: "version of the cluster", message }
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
  { kinds: [settingsNotApplied, settingsDiffer], find: (node) => [...ofStored(node), ...ofVersion(node)] },
  { kinds: [settingsNotInForce], find: (node) => [...ofNotInForce(node), ...ofExtensions(node)] },
  { kinds: [reloadFailed], find: ofReload },
  { kinds: [settingsWarning], find: ofWarnings }
]
