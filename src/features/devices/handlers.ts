// Lists, exports and shows devices, and sets their labels.
import { Effect, Option, Stream } from "effect"
import { HttpServerResponse } from "effect/http"
import { until } from "../../base/otp/until.ts"
import { searchFor } from "../../base/std/text.ts"
import { shownClient, shownId, tenantOfSession } from "../../config/sessionIds.ts"
import { withoutToken } from "../../manage/clients/checks.ts"
import { Invalid } from "../../manage/errors.ts"
import { type Scope, scopeOf } from "../../manage/Scope.ts"
import { commitChange, type Handlers, orNotFound, requireWritable } from "../../manage/server/Handlers.ts"
import { downloadHeaders } from "../../manage/server/jointResponse.ts"
import { type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { askMembers } from "../../manage/server/OtherNodes.ts"
import { type Listing, makePage, pageResponse } from "../../manage/server/pageResponse.ts"
import { shareCheck } from "../../manage/server/shareCheck.ts"
import { describeRefusal } from "../../metrics/describeEvent.ts"
import { callerIsTold } from "../../metrics/generalAlerts.ts"
import type { DeviceRow, DevicesApi, DevicesPage, DevicesQuery, ExportQuery, LabelChange } from "./api.ts"
import { Device } from "./Device.ts"
import { csvHead, csvLines } from "./deviceCsv.ts"
import { deviceRow } from "./deviceRow.ts"
import { devicesOn } from "./DevicesService.ts"
import { labelError } from "./labelError.ts"
import { states } from "./state/causes.ts"
import { failuresFirst } from "./state/failuresFirst.ts"
import { summarize } from "./timeline/summarize.ts"

type Needs = Parts<
  | "auditLog"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "extensions"
  | "journal"
  | "log"
  | "recorders"
  | "scheduler"
>

const maxNewcomers = 50

export const handlers: Handlers<typeof DevicesApi, Needs> = (node) => ({
  list: Effect.fnUntraced(function* ({ query }) {
    const scope = yield* scopeOf(node, query)
    return yield* pageResponse(node, "devices", { ...query, search: undefined }, () => ({
      ...listing(node, scope, query),
      // Many devices are on the page for a while. Only those that stay need a row.
      rowOf: (device) => ({ toJSON: () => deviceRow(node, device, scope) })
    }))
  }),
  newcomers: () =>
    Effect.sync(() => {
      const { clock, now } = node.scheduler
      const refused = node.recorders.troubles.lockouts.newcomers(now)
        .filter(({ clientId }) => devicesOn(node).find(clientId)?.isRefused !== true)
        .toSorted((one, other) => other.lastAt - one.lastAt)
      return {
        clients: refused.slice(0, maxNewcomers).map(({ address, clientId, info, lastAt }) => ({
          client_id: shownClient(clientId),
          address,
          reason: describeRefusal(withoutToken(info)),
          refused_at: clock.toSystemTime(lastAt)
        }))
      }
    }),
  counts: Effect.fnUntraced(function* ({ query }) {
    const { entries, matches } = listing(node, yield* scopeOf(node, query), query)
    const devices = devicesOn(node)
    return yield* runInSlices(node, function* () {
      const counts = new Map(states.map((state) => [state, 0]))
      for (const device of entries) {
        yield 2
        if (device === undefined || matches?.(device) === false) continue
        const { state } = devices.statusOf(device)
        counts.set(state, (counts.get(state) ?? 0) + 1)
      }
      return { counts: Object.fromEntries(counts) }
    })
  }),
  export: ({ query }) => exportCsv(node, query),
  show: Effect.fnUntraced(function* ({ params: { clientId }, query }) {
    const scope = yield* scopeOf(node, query)
    const id = scope.idOf(clientId)
    const found = devicesOn(node).findSensor(id) ?? devicesOn(node).findClient(id)
    const device = yield* orNotFound(found, `there is no device ${clientId}`)
    const { clock, now } = node.scheduler
    const kept = devicesOn(node).timelineOf(device)
    const timeline = kept === undefined ? null : summarize(kept, now, (at) => clock.toSystemTime(at))
    const summary = devicesOn(node).watcher.value?.summaryOf(device)
    const summary_subject = summary && (scope.isConfined ? shownId : shownClient)(summary)
    return { ...deviceRow(node, device, scope), timeline, summary_subject }
  }),
  set: ({ params: { clientId }, payload, query }) =>
    Effect.flatMap(scopeOf(node, query), (scope) => setLabel(node, scope.idOf(clientId), payload))
})

const listing = (
  node: Parts<"extensions" | "scheduler">,
  scope: Scope,
  query: DevicesQuery
): Listing<Device, Device> => {
  const { order, search = "", sort, state, status, tag } = query
  const devices = devicesOn(node)
  const { labels } = devices
  const { behind } = node.scheduler.clock
  const wanted = search.toLowerCase()
  const fits = searchFor(wanted)
  const has = (text: string) => fits(text.toLowerCase())
  const isFound = (device: Device) => {
    if (has(shownId(device.clientId)) || has(device.origin) || has(device.connectsAs)) return true
    const label = labels.find(device.clientId)
    return label !== undefined && (has(label.display_name) || has(label.note) || label.tags.some(has))
  }
  const keys = {
    client_id: undefined,
    name: ({ clientId, reportedBy }: Device) =>
      (labels.find(clientId)?.display_name || reportedBy?.reported_name || shownId(clientId)).toLowerCase(),
    last_seen: ({ lastSeenAt }: Device) => lastSeenAt && lastSeenAt + behind,
    first_seen: ({ firstSeenAt }: Device) => firstSeenAt && firstSeenAt + behind
  }
  const keyOf = keys[sort ?? "client_id"]
  const rankedKeyOf = (device: Device) =>
    failuresFirst(devices.statusOf(device).state, keyOf?.(device) ?? scope.position(device.clientId), order)
  return {
    // A page is made fastest if its rows come early.
    entries: devices.withSensors(
      state === "online" || state === "silent" ? devices.online() : devices.all(order === "desc")
    ),
    nameOf: ({ clientId }) => scope.position(clientId),
    searchedOf: ({ clientId }) => shownId(clientId),
    keyOf: query.failures_first === "true" ? rankedKeyOf : keyOf,
    matches: (device) =>
      scope.has(device.clientId) &&
      (query.one_time === undefined || devices.isOneTime(device) === (query.one_time === "only")) &&
      (tag === undefined || labels.find(device.clientId)?.tags.includes(tag) === true) &&
      (status === undefined || devices.statusOf(device).state === status) &&
      (state === undefined || devices.stateOf(device) === state) && (wanted === "" || isFound(device)),
    rowOf: (device) => device
  }
}

const rowsAtOnce = 5_000
const linesAtOnce = 200

/**
 * Sends the devices of one node after the other, each page when the client has taken the former one. A header names the
 * nodes that are absent at the start. If one fails later, the response breaks off, so it never looks complete.
 */
const exportCsv = Effect.fnUntraced(function* (node: Needs, { bom, separator, ...filter }: ExportQuery) {
  const scope = yield* scopeOf(node, filter)
  const hasTenants = !scope.isConfined && node.builtIn.tenants.size > 0
  const others = node.clusteredNode?.otherNodes
  const ask = (members: ReadonlyArray<string>, more: Readonly<Record<string, string | undefined>>) => {
    const query = Object.entries({ ...filter, ...more }).flatMap(([key, value]) => value ? [[key, value]] : [])
    return Effect.promise(() =>
      askMembers<DevicesPage>(
        others,
        members,
        `/api/v1/devices?${new URLSearchParams(query)}`,
        scope.isConfined ? scope.tenant : undefined
      )
    )
  }
  const pageOf = Effect.fnUntraced(function* (member: string | undefined, after: string | undefined) {
    if (member === undefined) {
      return yield* runInSlices(node, () => makePage({ limit: rowsAtOnce, after }, listing(node, scope, filter)))
    }
    const { missing: [absent], responses: [one] } = yield* ask([member], { limit: String(rowsAtOnce), after })
    if (one !== undefined) {
      return { rows: one.response.devices, next: one.response.next ?? null }
    }
    node.log.warning("export of devices broken off", { ...absent }, callerIsTold)
    return yield* Effect.fail(absent)
  })
  const rowsOf = (member: string | undefined) =>
    Stream.paginate(
      undefined as string | undefined,
      (after) =>
        Effect.map(pageOf(member, after), ({ next, rows }) =>
          [rows as ReadonlyArray<Device | DeviceRow>, Option.fromNullOr(next)] as const)
    )
  const { missing, responses } = yield* ask(others?.members() ?? [], { limit: "0" })
  const body = Stream.fromIterable([undefined, ...responses.map((one) => one.node)]).pipe(
    Stream.flatMap(rowsOf),
    Stream.grouped(linesAtOnce),
    Stream.map((some) => some.map((one) => one instanceof Device ? deviceRow(node, one, scope) : one)),
    Stream.mapEffect((rows) => Effect.as(Effect.yieldNow, Buffer.from(csvLines(rows, separator, hasTenants)))),
    Stream.prepend<Uint8Array>([Buffer.from(csvHead(bom === "true", separator, hasTenants))])
  )
  return HttpServerResponse.stream(body, {
    contentType: "text/csv; charset=utf-8",
    headers: downloadHeaders("devices.csv", missing)
  })
})

const setLabel = Effect.fnUntraced(function* (node: Needs, clientId: string, change: LabelChange) {
  yield* requireWritable(node)
  const devices = devicesOn(node)
  const refusalOf = yield* shareCheck(node)
  const former = devices.labels.find(clientId)
  const label = {
    name: clientId,
    display_name: change.display_name ?? former?.display_name ?? "",
    tags: [...new Set(change.tags ?? former?.tags)],
    note: change.note ?? former?.note ?? ""
  }
  const message = labelError(label)
  if (message !== undefined) return yield* new Invalid({ message })
  if (label.display_name === "" && label.tags.length === 0 && label.note === "") {
    const removed = devices.labels.remove(clientId)
    return yield* commitChange(node, "device label removed", { client_id: clientId }, removed?.batch)
  }
  const refusal = refusalOf(tenantOfSession(clientId), [devices.labels, [label]])
  if (refusal !== undefined) return yield* refusal
  const batch = devices.name(label)
  yield* commitChange(node, "device label set", { client_id: clientId }, batch)
  if (devices.find(clientId)?.firstSeenAt !== 0) return
  // Another node may have the device. Until it has said so, the list has the device twice.
  yield* Effect.timeoutOption(until(() => devices.peers.value?.isSettled !== false), "1 second")
})
