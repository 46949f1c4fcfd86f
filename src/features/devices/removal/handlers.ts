// Removes a device from all nodes. The order matters:
//   1. The nodes say what they have of the device, and who else uses its credentials.
//   2. They drop its will, because a revocation or a ban may disconnect it.
//   3. Its credentials go, so that it cannot return.
//   4. The nodes end its connection and its session.
//   5. Its retained messages and access rules go, now that it cannot publish.
// Each step can be repeated.
import { Effect } from "effect"
import { hash } from "node:crypto"
import { ownRules } from "../../../access/rules/ownRules.ts"
import { builtIn } from "../../../access/rules/RuleDatabase.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { counted } from "../../../base/std/text.ts"
import { logRule } from "../../../manage/accessRules/handlers.ts"
import { addBan } from "../../../manage/bans/handlers.ts"
import { awaitReplicas } from "../../../manage/cluster/awaitReplicas.ts"
import type { Missing } from "../../../manage/combining.ts"
import { refuse } from "../../../manage/errors.ts"
import { CurrentPrincipal } from "../../../manage/Principal.ts"
import { removeAllRetained } from "../../../manage/retained/handlers.ts"
import { type Scope, scopeOf, tenantField } from "../../../manage/Scope.ts"
import {
  auditInBulk,
  changedNothing,
  commitChange,
  type Handlers,
  logChange,
  requireWritable
} from "../../../manage/server/Handlers.ts"
import { type Parts, selectInSlices } from "../../../manage/server/NodeParts.ts"
import { jsonOf, requestOf, whyRefused } from "../../../manage/server/OtherNodes.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import { devicesOn } from "../DevicesService.ts"
import type { DeviceRemovalApi, DeviceTraces, RemovalItem, RemovalQuery, RemovalStep } from "./api.ts"
import { namesIn, planCredentials } from "./planCredentials.ts"
import { takeStep } from "./takeStep.ts"

type Needs = Parts<
  | "auditLog"
  | "bans"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "delayed"
  | "extensions"
  | "journal"
  | "listeners"
  | "log"
  | "publish"
  | "retainer"
  | "rules"
  | "scheduler"
  | "sessions"
  | "topics"
>

export const handlers: Handlers<typeof DeviceRemovalApi, Needs> = (node) => ({
  // A removal outlasts the time limit of its request, so that it is complete and audited.
  remove: ({ params, query }) => Effect.uninterruptible(auditInBulk(node, removeDevice(node, params.clientId, query))),
  step: Effect.fnUntraced(function* ({ params: { clientId }, payload, query }) {
    const scope = yield* scopeOf(node, query)
    const traces = yield* takeStep(node, scope, clientId, payload)
    const { step } = payload
    const isChange = step === "end"
      ? describeTraces([traces]).length > 0
      : step !== "look" && traces.will_topic !== null
    yield* isChange
      ? commitChange(node, "step of a device's removal", { client_id: scope.idOf(clientId), step })
      : changedNothing
    return traces
  }, Effect.uninterruptible)
})

/** Returns a function that runs a step on all nodes. It adds those that do not respond to `missing`. */
const onAllNodes = (node: Needs, scope: Scope, clientId: string, missing: Map<string, Missing>) =>
  Effect.fnUntraced(function* (step: RemovalStep["step"], names: ReadonlyArray<string> = []) {
    const all = [yield* takeStep(node, scope, clientId, { step, names })]
    const nodes = node.clusteredNode?.otherNodes
    if (nodes === undefined) return all
    const query = scope.tenant === undefined ? "" : `?${new URLSearchParams(tenantField(scope.tenant))}`
    const path = `/api/v1/devices/${encodeURIComponent(clientId)}/removal-step${query}`
    const request = requestOf(yield* CurrentPrincipal, "POST", path, { step, names })
    // A node that has missed a step keeps the device. Only it may know the credentials, which a repeat has to find.
    const asked = [...new Set([...nodes.workers, ...nodes.members()])].filter((one) => !missing.has(one))
    yield* Effect.promise(() =>
      Promise.all(asked.map(async (name) => {
        const response = await nodes.ask(name, request)
        if ("reason" in response) missing.set(name, response)
        else if (response.status === 200) all.push(jsonOf(response) as DeviceTraces)
        else {
          const reason = response.status === 404 ? "its build has no devices" : whyRefused(response)
          missing.set(name, { node: name, reason })
        }
      }))
    )
    return all
  })

const describeTraces = (all: ReadonlyArray<DeviceTraces>, hasRecord = false): ReadonlyArray<RemovalItem> => {
  const items: Array<RemovalItem> = []
  for (const { peer, session, will_topic } of all) {
    if (peer !== null) items.push({ kind: "connection", text: `Close the connection from ${peer}.` })
    if (session !== null) {
      const content = `${counted(session.subscriptions, "subscription")} and ${counted(session.messages, "message")}`
      items.push({ kind: "session", text: `Delete the session with ${content}.` })
    }
    if (will_topic !== null) items.push({ kind: "will", text: `Discard the will to ${will_topic}.` })
  }
  const delayed = sumOf(all, (one) => one.delayed)
  if (delayed > 0) items.push({ kind: "delayed", text: `Cancel ${counted(delayed, "delayed message")}.` })
  if (hasRecord || all.some(({ has_entry }) => has_entry)) {
    items.push({ kind: "entry", text: "Delete the entry in the list of devices." })
  }
  return items
}

const removeDevice = Effect.fnUntraced(function* (node: Needs, clientId: string, query: RemovalQuery) {
  const [isDryRun, deletesRetained] = [query.dry_run === "true", query.retained === "true"]
  const scope = yield* scopeOf(node, query)
  const { tenant } = scope
  const id = scope.idOf(clientId)
  if (scope.isConfined && query.ban === "true") return yield* refuse("only the operator may ban a device")
  if (!isDryRun) yield* requireWritable(node)
  const { clientCertificates, rules, users } = node.builtIn
  const { labels } = devicesOn(node)
  const missing = new Map<string, Missing>()
  const everywhere = onAllNodes(node, scope, clientId, missing)

  const traces = yield* everywhere("look")
  // The certificates of a tenant are listed under their qualified names.
  const logins = traces.flatMap((one) => one.logins).map(({ certificate, ...login }) => ({
    ...login,
    certificate: certificate && { ...certificate, name: certificate.name && scope.qualified(certificate.name) }
  }))
  const bound = yield* selectInSlices(
    node,
    atMost(users.size, users.all()),
    (user) => user.clientId === clientId && user.tenant === tenant
  )
  const wanted = [query.revoke ?? []].flat().map((name) => scope.qualified(name))
  const names = [
    ...new Set([scope.qualified(clientId), ...namesIn(logins), ...wanted, ...bound.map(({ name }) => name)])
  ]
  const issued = atMost(clientCertificates.size, clientCertificates.values())
  const credentials = planCredentials({
    clientId,
    logins,
    settings: node.currentSettings,
    others: (yield* everywhere("look", names)).flatMap(({ others }) => others),
    isComplete: missing.size === 0,
    certificates: yield* selectInSlices(node, issued, (one) => names.includes(one.name) && one.tenant === tenant),
    users: names.flatMap((name) => users.find(name) ?? []).filter((user) => user.tenant === tenant),
    wanted
  })
  const bans = query.ban !== "true" ? [] : [
    { kind: "client_id", value: clientId } as const,
    ...credentials.foreignUsers.map((value) => ({ kind: "user_name", value }) as const)
  ]
  const revoked = [credentials.users, credentials.certificates.map(({ serial }) => serial), bans]
  const plan = hash("sha256", JSON.stringify(revoked), "hex").slice(0, 16)
  if ((query.plan ?? plan) !== plan) {
    return yield* refuse("the credentials of the device have changed since the dry run. Nothing was removed. Try again")
  }
  const found = describeTraces(traces, labels.find(id) !== undefined)

  if (!isDryRun) {
    yield* everywhere("drop_will")
    // This does not wait for the store, so a full disk cannot keep the device in.
    for (const name of credentials.users) users.remove(name)
    const { clock } = node.scheduler
    const now = clock.toSystemTime(clock.now())
    for (const one of credentials.certificates) clientCertificates.put({ ...one, revoked_at: now })
  }
  const kept = [...credentials.kept]
  const changes = [...credentials.changes]
  /** A step that fails must not stop the others. */
  const attempt = <R>(item: RemovalItem, change: Effect.Effect<unknown, { readonly message: string }, R>) =>
    Effect.match(isDryRun ? Effect.void : change, {
      onSuccess: () => changes.push(item),
      onFailure: ({ message }) => kept.push({ ...item, text: `${item.text} This has failed: ${message}` })
    })
  for (const { kind, value } of bans) {
    const text = `Ban the ${kind === "client_id" ? "client id" : "user"} ${value} for ever.`
    const ban = {
      kind,
      value,
      ...kind === "client_id" && tenantField(tenant),
      reason: "the device was removed",
      milliseconds: null
    }
    yield* attempt({ kind: "ban", name: value, text }, addBan(node, ban))
  }
  if (!isDryRun) {
    yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
    yield* everywhere("end", credentials.users)
    labels.remove(id)
  }
  changes.push(...found)

  const published = { publisher: scope.idOf(traces.find((one) => one.connects_as)?.connects_as ?? clientId), scope }
  const { matching } = yield* removeAllRetained(node, published, undefined)
  const retained = counted(matching, "retained message")
  if (matching > 0 && deletesRetained) {
    yield* attempt({ kind: "retained", text: `Delete ${retained}.` }, removeAllRetained(node, published, "any"))
  } else if (matching > 0) kept.push({ kind: "retained", text: `The broker keeps ${retained} of the device.` })

  for (const { name } of node.currentSettings.watches.filter(({ devices }) => devices.includes(id))) {
    kept.push({ kind: "watch", name, text: `The watch ${name} will report the device as missing. Take it out there.` })
  }

  const isLockedOut = missing.size === 0 && credentials.kept.length === 0 &&
    credentials.users.length + credentials.certificates.length > 0
  // The access rules are the operator's, and one that names this client id applies to others too.
  for (
    const { number, rest } of ownRules(tenant === undefined ? rules.list : [], {
      clientId,
      names: credentials.ownNames,
      isLockedOut
    })
  ) {
    const name = `${builtIn}:${number}`
    const shown = rules.texts.explain(name) ?? name
    if (rest !== undefined) {
      const changed = isDryRun ? undefined : rules.change(number, rest, undefined)
      if (changed instanceof InputError) {
        kept.push({ kind: "access_rule", name, text: `The ${shown} still names the device: ${changed.reason}` })
        continue
      }
      changes.push({ kind: "access_rule", name, text: `Take the device out of the ${shown}.` })
      if (changed !== undefined) yield* logRule(node, "edited", changed.number, { former: name })
      continue
    }
    changes.push({ kind: "access_rule", name, text: `Delete the ${shown}.` })
    if (isDryRun) continue
    yield* logRule(node, "removed", number)
    rules.remove(number)
  }

  if (isDryRun || changes.length === 0) yield* changedNothing
  else {
    for (const name of credentials.users) yield* logChange(node, "user removed", { user_name: name })
    for (const { name, serial } of credentials.certificates) {
      yield* logChange(node, "client certificate revoked", { name, serial })
    }
    const kindsOf = (items: ReadonlyArray<RemovalItem>) =>
      [...new Set(items.map(({ kind }) => kind))].join() || undefined
    yield* commitChange(node, "device removed", {
      client_id: id,
      changes: kindsOf(changes),
      kept: kindsOf(kept),
      missing: [...missing.keys()].join() || undefined
    })
  }
  return { client_id: clientId, dry_run: isDryRun, plan, changes, kept, missing: [...missing.values()] }
})
