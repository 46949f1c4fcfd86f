// Makes one revision from a request, and collects its effect on each node. Optimistic concurrency control orders
// changes that run at the same time.
// Invariant: a refused change leaves the store and all nodes as they were, unless the error says otherwise. A revision
// is stored only after this node has applied it, and the response comes when it is on disk.
import { Clock, Effect } from "effect"
import { admitsBy, isWithin, networksOf } from "../../base/platform/network.ts"
import { unknownAddress } from "../../base/platform/Tcp.ts"
import { catalogOf } from "../../config/Catalog.ts"
import { enabledHttpListeners, httpTable, usesHttps } from "../../config/httpListeners.ts"
import { http } from "../../config/sections/http.ts"
import type { NamedHttpListener, Settings } from "../../config/Settings.ts"
import { type Revision, revisionAfter, type StoredValues } from "../../config/stored/Revision.ts"
import { differenceOf } from "../../config/stored/shownValues.ts"
import { undoneValues } from "../../config/stored/undoneValues.ts"
import { requireVersion } from "../cluster/requireVersion.ts"
import { Invalid, type KeyError, NotFound, Refused } from "../errors.ts"
import { previewOfNodes } from "../preview/Preview.ts"
import { requireConfirmed } from "../preview/previewChange.ts"
import { ctlPrincipal, CurrentPrincipal } from "../Principal.ts"
import { awaitDisk, changedNothing, logChange, orNotFound, requireWritable } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { ConfigChange, ConfigChanged } from "./api.ts"
import { type Draft, draftChange, invalid, refused } from "./draftChange.ts"
import { fileWarnings } from "./stored/fileErrors.ts"

type Needs = Parts<
  | "auditLog"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "engine"
  | "isClosing"
  | "journal"
  | "log"
  | "nodeSettings"
  | "requestLimits"
  | "scheduler"
  | "services"
  | "settingsPeers"
>

/** A change that names no revision waits for changes that run at the same time, and begins again. */
const retries = { times: 40, pauseMillis: 100 }

export const revisionNamed = (node: Parts<"nodeSettings">, name: number | string): Effect.Effect<Revision, NotFound> =>
  orNotFound(
    node.nodeSettings.revisions.find(name),
    `there is no revision ${String(name).slice(0, 40)}. emqttd ctl config history lists them.`
  )

export const changeSettings = Effect.fnUntraced(function* (
  node: Needs,
  change: ConfigChange
): Effect.fn.Return<ConfigChanged, Invalid | NotFound | Refused, CurrentPrincipal> {
  if (change.restore !== undefined && (change.set !== undefined || change.unset !== undefined)) {
    return yield* new Invalid({ message: "a request with restore cannot have set or unset" })
  }
  if (change.undo !== undefined && (change.restore ?? change.set ?? change.unset) !== undefined) {
    return yield* new Invalid({ message: "a request with undo cannot have restore, set or unset" })
  }
  const wasMember = !hasLeft(node)
  for (let left = retries.times; left > 0; left--) {
    const changed = yield* attempt(node, change, wasMember)
    if (changed !== undefined) return changed
    if (change.revision !== undefined) break
    yield* Effect.sleep(retries.pauseMillis)
  }
  const message = "Another change has come first. Look at the settings again, and repeat your change."
  return yield* new Refused({ message, code: "outdated" })
})

const hasLeft = ({ clusteredNode }: Parts<"clusteredNode">): boolean => clusteredNode?.state === "left"

/** Returns the values that replace all stored ones, if the change goes back. */
const restoredValues = Effect.fnUntraced(
  function* (node: Parts<"currentSettings" | "nodeSettings">, { restore, undo }: ConfigChange) {
    if (restore !== undefined) return (yield* revisionNamed(node, restore)).values
    if (undo === undefined) return undefined
    const undone = yield* revisionNamed(node, undo)
    const parent = yield* revisionNamed(node, undone.parent || undone.id)
    const values = undoneValues(
      catalogOf(node.currentSettings),
      parent.values,
      undone.values,
      node.nodeSettings.revisions.latest.values
    )
    return yield* Effect.mapError(Effect.fromResult(values), (errors) => refused("outdated", errors))
  }
)

/** Returns undefined if another change has come first. */
const attempt = Effect.fnUntraced(function* (node: Needs, change: ConfigChange, wasMember: boolean) {
  yield* requireWritable(node)
  const { nodeSettings, services: { journal }, settingsPeers } = node
  const { revisions } = nodeSettings
  // Before a merge, the latest revision lacks the changes of one side. Undoing one of them would seem to change nothing.
  if (revisions.unmerged.length > 0) yield* nodeSettings.applyLatest()
  const restored = yield* restoredValues(node, change)
  if (change.revision !== undefined && revisions.find(change.revision) !== revisions.latest) {
    return yield* outdated(change.revision, revisions.latest)
  }
  const draft = yield* draftChange(node, change, restored)
  const { after, before, parent, values } = draft
  const principal = yield* CurrentPrincipal
  if (principal !== ctlPrincipal) {
    const errors = lockOutErrors(before.settings, after.settings, principal.subject.address ?? "")
    if (errors.length > 0) return yield* refused("lock_out", errors)
  }
  yield* Effect.mapError(nodeSettings.check(values), invalid)

  const difference = differenceOf(catalogOf(node.currentSettings), parent.values, values)
  const dry_run = change.dry_run === true
  yield* requireReadable(
    node,
    new Map([...values].filter(([key]) => difference.some((one) => one.key === key))),
    dry_run
  )
  const warnings = yield* warningsOf(node, draft)
  const responseWith = (nodes: ConfigChanged["nodes"], revision = parent.number): ConfigChanged => (
    { revision, dry_run, difference, warnings, nodes, preview: previewOfNodes(nodes) }
  )
  const settles = revisions.toSettle
  if (dry_run || (difference.length === 0 && (restored === undefined || settles.length === 0))) {
    yield* changedNothing
    return responseWith(dry_run ? yield* settingsPeers.previews(values) : [])
  }
  if (change.confirm !== undefined) {
    yield* requireConfirmed(previewOfNodes(yield* settingsPeers.previews(values)), change.confirm)
  }
  if (node.isClosing) return yield* new Refused({ message: "the node is shutting down", code: "cannot_apply" })
  if (journal.failing !== null) {
    return yield* new Refused({
      message: `the store takes no changes: ${journal.failing.message}`,
      code: "cannot_apply"
    })
  }

  const time = yield* Clock.currentTimeMillis
  const revision = revisionAfter(parent, {
    author: principal.name,
    node: nodeName(node),
    time,
    settles,
    values
  })
  const commit = Effect.tap(
    Effect.mapError(nodeSettings.commit(revision), (errors) => refused("cannot_apply", errors)),
    (batch) =>
      batch === undefined ? Effect.void : logChange(node, "stored settings changed", {
        revision: revision.number,
        keys: difference.slice(0, 50).map(({ key }) => key).join(", ")
      })
  )
  // The HTTP client may hang up, but the claim has to be used or given back.
  const batch = yield* Effect.uninterruptible(settingsPeers.withClaim(revision, commit))
  if (batch === undefined) return undefined
  // A leave hands over only the revisions that exist when it ends.
  if (wasMember && hasLeft(node)) {
    const message =
      "This node has left its cluster meanwhile, so the change may hold only here. Repeat it on another node."
    return yield* new Refused({ message, code: "cannot_apply" })
  }
  yield* awaitDisk(node, batch)
  return responseWith(yield* settingsPeers.outcomes(revision), revision.number)
})

/** Refuses values that a member with a lower version cannot read. */
const requireReadable = Effect.fnUntraced(function* (node: Needs, values: StoredValues, isDryRun: boolean) {
  if (node.clusteredNode?.version.isCurrent !== false) return
  const keys = yield* node.clusteredNode.former.unknownSettings(catalogOf(node.currentSettings), values)
  if (keys.length === 0) return
  yield* Effect.mapError(
    requireVersion(node, "this value", { isDryRun }),
    ({ message }) => refused("cannot_apply", keys.map((key) => ({ key, message })))
  )
})

const outdated = (seen: number | string, { author, number }: Revision): Refused =>
  new Refused({
    message: `The change is for revision ${String(seen).slice(0, 40)}, but the latest one is ${number}` +
      `${author === "" ? "" : `, by ${author}`}. Look at the settings again, and repeat your change.`,
    code: "outdated"
  })

/** Leaves out the warnings that the former settings had too. */
const warningsOf = Effect.fnUntraced(
  function* (node: Parts<"engine">, { after, before }: Draft) {
    const former = new Set([...before.warnings, ...yield* fileWarnings(before.settings)])
    return [
      ...[...after.warnings, ...yield* fileWarnings(after.settings)].filter((line) => !former.has(line)),
      ...(node.engine === undefined
        ? ["This node writes nothing to disk, so it forgets the settings when it stops."]
        : [])
    ]
  }
)

const advice = "Run emqttd ctl config on the machine of a node for this change"

/** An HTTP client has to use another address or protocol after a change of these. */
const wayIn = ["address", "port", "path", "proxyProtocol", "trustForwardedFor", "tlsVersions", "ciphers"] as const

/** A browser cannot load the page or send a change below these limits. */
const minLimits = [
  ["maxConnections", 16],
  ["maxRequests", 16],
  ["maxHeader", 8 * 1024],
  ["maxBody", 16 * 1024],
  ["requestTimeoutMillis", 1_000]
] as const

const loopback = networksOf(["127.0.0.0/8", "::1"])

/**
 * Finds changes after which an administrator could not reach the HTTP API any more. The local `emqttd ctl` may make
 * them, because its socket does not depend on stored settings. `address` is that of the HTTP client. It is "" if
 * another node has passed the request on.
 */
export const lockOutErrors = (before: Settings, after: Settings, address: string): ReadonlyArray<KeyError> => {
  const reachable = enabledHttpListeners(before).filter((one) => mayHaveUsed(one, address))
  const barred = reachable.flatMap((one) => {
    const key = barringKey(one, enabledHttpListeners(after).find(({ name }) => name === one.name), address)
    return key === undefined ? [] : [`${httpTable(one)}.${key}`]
  })
  const keys = [
    ...(barred.length === reachable.length ? barred : []),
    ...(before.http.hosts.every((host) => after.http.hosts.includes(host)) ? [] : ["http.hosts"]),
    ...minLimits.filter(([name, least]) => after.http[name] < Math.min(least, before.http[name]))
      .map(([name]) => `http.${http.fields[name].key}`)
  ]
  return keys.map((key) => ({ key, message: `this could lock you out of the HTTP API. ${advice}` }))
}

/** Behind a proxy, the address of the HTTP client is not the one that the listener sees. */
const seesClient = (listener: NamedHttpListener, address: string): boolean =>
  address !== "" && address !== unknownAddress && !listener.trustForwardedFor

const mayHaveUsed = (listener: NamedHttpListener, address: string): boolean => {
  if (!seesClient(listener, address) || listener.proxyProtocol) return true
  return admitsBy(listener)(address) && (isWithin(loopback, address) || !isWithin(loopback, listener.address))
}

/** Returns the key whose change keeps the HTTP client from using this listener as before. */
const barringKey = (before: NamedHttpListener, after: NamedHttpListener | undefined, address: string) => {
  if (after === undefined) return "enabled"
  const differs = (name: keyof NamedHttpListener) => JSON.stringify(before[name]) !== JSON.stringify(after[name])
  // A listener on every address can still be reached on the former one.
  const changed = wayIn.find((name) => differs(name) && !(name === "address" && after.address === "0.0.0.0"))
  if (changed !== undefined) return http.fields[changed].key
  if (usesHttps(before) !== usesHttps(after)) return before.acme === after.acme ? "certificate" : "acme"
  const isAdmitted = seesClient(after, address) && admitsBy(after)(address)
  return isAdmitted ? undefined : (["allow", "deny"] as const).find(differs)
}
