// Walks over the OpenAPI document as the administrator of the tenant "acme", beside the tenant "rival" and the operator.
// All three have the same client ids, topics and groups. The requests also name what only the others have.
import { assert } from "@effect/vitest"
import { setTimeout as sleep } from "node:timers/promises"
import { sessionIdOf } from "../../../src/config/sessionIds.ts"
import { exampleRequest } from "../../../src/manage/web/docsPage.ts"
import type { ApiDocument, JsonSchema, Operation } from "../../../src/manage/web/openApi.ts"
import { basic } from "../../support/httpBroker.ts"
import type { ConnectOptions, TestClient } from "../../support/TestClient.ts"
import { password } from "./support.ts"

export type Credentials = Readonly<Record<string, string>>

export interface Site {
  readonly url: string
  readonly operator: Credentials
  readonly connect: (options: ConnectOptions) => Promise<TestClient>
}

/** The settings of the broker. */
export const walkSettings = {
  "authentication.links": "users",
  "streams.history.filters": "#",
  "streams.history.per_tenant": "true",
  "streams.all.filters": "t/#,tenants/+/t/#"
}

/** All data of the others has this text, and no request has it. */
export const marker = "zzsecret"

export interface Request {
  readonly method: string
  readonly path: string
  readonly body?: string | undefined
}

export const ask = async ({ url }: Pick<Site, "url">, as: Credentials, { body, method, path }: Request) => {
  const headers = { ...as, "content-type": "application/json" }
  const response = await fetch(url + path, { method, headers, ...body !== undefined && { body } })
  const { status } = response
  if (!response.headers.get("content-type")?.includes("event-stream")) return { status, text: await response.text() }
  const reader = response.body!.getReader()
  let text = ""
  for (const end = sleep(30);;) {
    const part = await Promise.race([reader.read(), end])
    if (part?.value === undefined) break
    text += Buffer.from(part.value).toString()
  }
  await reader.cancel()
  return { status, text }
}

/** `line` is a method and a path below /api/v1. The request has to succeed. */
export const ok = async (site: Pick<Site, "url">, as: Credentials, line: string, body?: object) => {
  const [method = "", path] = line.split(" ")
  const { status, text } = await ask(site, as, { method, path: `/api/v1${path}`, body: body && JSON.stringify(body) })
  assert.isBelow(status, 300, `${line}: ${text}`)
  return text === "" ? undefined : JSON.parse(text)
}

export const addKey = async (site: Site, wanted: object, as = site.operator) => {
  const { key, secret } = await ok(site, as, "POST /keys", wanted)
  return basic(`${key.name}:${secret}`)
}

const durable = { clean: false, properties: { sessionExpiryInterval: 1_000 } }

/** Gives a tenant, or the operator, one of everything. `mark` is in all that no request names. */
export const populate = async (site: Site, tenant: string | undefined, mark: string) => {
  if (tenant !== undefined) await ok(site, site.operator, "POST /tenants", { name: tenant })
  const as = await addKey(site, { name: "admin", tenant })
  await addKey(site, { name: `${mark}-key`, role: "viewer" }, as)
  for (const name of ["dev", `${mark}-user`]) await ok(site, site.operator, "POST /users", { name, password, tenant })
  const login = { username: `${tenant === undefined ? "" : `${tenant}/`}${mark}-user`, password: Buffer.from(password) }
  const will = { topic: `will/${mark}`, payload: Buffer.from(mark), qos: 1, retain: false } as const
  for (const clientId of ["away", `${mark}-away`]) {
    const client = await site.connect({ clientId, ...login, ...durable })
    for (const filter of ["t/#", `t/${mark}`, "$share/g/jobs"]) await client.subscribe(filter, 1)
    await client.disconnect()
  }
  const publisher = await site.connect({ clientId: `${mark}-publisher`, ...login })
  for (const topic of ["t/common", `t/${mark}`, "jobs", "$delayed/1000/t/common"]) {
    await publisher.publish(topic, mark, { qos: 1, retain: topic !== "jobs" })
  }
  const forgetful = await site.connect({ clientId: `${mark}-forgetful`, ...login, ...durable })
  await forgetful.subscribe("letters", 1)
  await forgetful.disconnect()
  await publisher.publish("letters", mark, { qos: 1 })
  await (await site.connect({ clientId: `${mark}-forgetful`, ...login })).disconnect()
  const [letters] = (await ok(site, as, `GET /dead-letters?receiver=${mark}-forgetful`)).dead_letters
  const receipt = await ok(site, as, "POST /receipts", { topic: `t/${mark}`, payload: mark, qos: 1 })
  const online = await site.connect({ clientId: "online", ...login, ...durable, will })
  await online.subscribe("t/#", 1, { rh: 2 })
  for (const clientId of ["away", "online"]) {
    await ok(site, as, `PUT /devices/${clientId}`, { note: mark, tags: [mark] })
  }
  return { as, login, receiptId: String(receipt.id), lettersId: String(letters.id), witnesses: [online, publisher] }
}

/** Values for the fields whose names match. The first one is the tenant's own. Any other field gets all values. */
const valuesByName = (ids: ReadonlyArray<string>): ReadonlyArray<readonly [RegExp, ReadonlyArray<string>]> => [
  [/^tenant$/, ["acme", "rival"]],
  [/^client|^publisher$|^receiver$/, ["online", "away", sessionIdOf("away", "rival@1")]],
  [/^group$/, ["$share/g/jobs", "$share/g/tenants/rival/jobs"]],
  [/topic|filter|parent/, ["t/common", "#", "tenants/rival/t/common", "../rival/#"]],
  [/^id$/, ids],
  [/^name$/, ["history", "all", "dev", "rival", "rival/dev", "rival/admin"]],
  [/user|revoke/, ["dev", "rival/dev"]],
  [/search|prefix|find|tag/, ["zz", "t"]],
  [/password|payload$|after|^wait$|note|display_name/, []]
]

const isText = ({ anyOf = [], enum: choices, type }: JsonSchema): boolean =>
  (type === "string" && choices === undefined) || anyOf.some(isText)

/** Makes one request with the tenant's own names, and one for each other value of each field. */
const requestsOf = (
  document: ApiDocument,
  method: string,
  path: string,
  operation: Operation,
  ids: ReadonlyArray<string>
) => {
  const { schemas } = document.components
  const table = valuesByName(ids)
  const known = (name: string) => table.find(([pattern]) => pattern.test(name))?.[1]
  const example = exampleRequest(method, path, operation, schemas)
  const schema = operation.requestBody?.content["application/json"]?.schema
  const fields = Object.entries((schema?.anyOf?.[0] ?? schema)?.properties ?? {})
  const slots = [...operation.parameters, ...fields.map(([name, schema]) => ({ name, schema, in: "body" }))]
    .filter((slot) => slot.in !== "header" && isText(slot.schema))
  const make = (changed?: (typeof slots)[number], value = ""): Request => {
    const query = new URL(example.path, "http://localhost").searchParams
    const body = example.body && JSON.parse(example.body)
    // A dry run or a count would change nothing.
    if (query.has("dry_run")) query.set("dry_run", "false")
    if (query.has("offline_for_seconds")) query.set("offline_for_seconds", "0.001")
    if (operation.parameters.some(({ name }) => name === "retained")) query.set("retained", "true")
    if (operation.parameters.some(({ name }) => name === "confirm")) query.set("confirm", "1")
    let filled = path
    for (const slot of slots) {
      const { in: place, name } = slot
      const isUsed = place === "path" || (place === "query" ? query.has(name) : name in body)
      const text = slot === changed ? value : isUsed ? known(name)?.[0] : undefined
      if (place === "path") filled = filled.replace(`{${name}}`, encodeURIComponent(text ?? "example"))
      else if (text !== undefined && place === "query") query.set(name, text)
      else if (text !== undefined) body[name] = text
    }
    return { method: example.method, path: `${filled}?${query}`, body: body && JSON.stringify(body) }
  }
  const all = [
    make(),
    ...slots.flatMap((slot) =>
      (known(slot.name) ?? table.flatMap(([, values]) => values.slice(-1))).map((value) => make(slot, value))
    )
  ]
  return [...new Map(all.map((one) => [JSON.stringify(one), one])).values()]
}

const dependsOnTime = /^(?:at|until|since|time|.*_at|.*_since|.*_per_second|interval_millis|online_share)$/

/** The operator's service reads the tenant's topics, so its `messages_out` and `bytes_out` grow. */
const growingUsage = /^(?:messages_out|bytes_out|stored_bytes)$/

/** Ids and cursors contain timestamps. */
const steadyField = (name: string, value: unknown): unknown => {
  if (dependsOnTime.test(name) || growingUsage.test(name)) return undefined
  return typeof value === "string" ? value.replace(/\d{13,}/g, "") : value
}

/** The response without times and rates. Of an export, only the number of lines counts. */
const steady = (text: string): string =>
  text.startsWith("{") && !text.includes("\n")
    ? JSON.stringify(JSON.parse(text, steadyField))
    : `${text.split("\n").length} lines`

const operatorLists = [
  "clients",
  "sessions",
  "subscriptions",
  "devices",
  "retained",
  "delayed",
  "users",
  "keys",
  "accounts",
  "bans",
  "tenants"
]

/** Usage has a row for each UTC day, so two views differ if midnight lies between them. */
const awayFromMidnight = async () => {
  const left = 86_400_000 - Date.now() % 86_400_000
  if (left < 120_000) await new Promise((resolve) => setTimeout(resolve, left + 1000))
}

export const prepareWalk = async (site: Site) => {
  await awayFromMidnight()
  const document: ApiDocument = await (await fetch(`${site.url}/openapi.json`)).json()
  const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ method, path, operation }))
  )
  type Operations = typeof operations
  const open = operations.filter(({ operation }) => operation["x-emqttd-tenants"] !== undefined)
  const requests = (some: Operations, ids: ReadonlyArray<string> = []) =>
    some.flatMap(({ method, operation, path }) => requestsOf(document, method, path, operation, ids))
  // The messages of an event stream would count as usage.
  const reads = (some: Operations) =>
    some.filter(({ method, operation }) =>
      method === "get" && !JSON.stringify(operation.responses).includes("event-stream")
    )
  const view = async (as: Credentials, all: ReadonlyArray<Request>) => {
    const responses = new Map<string, string>()
    for (const request of all) {
      const { status, text } = await ask(site, as, request)
      responses.set(request.path, `${status} ${steady(text)}`)
    }
    return responses
  }

  // The topic tree counts from its first request on.
  await ok(site, site.operator, "GET /topics/tree")
  const own = await populate(site, "acme", "own")
  await ok(site, site.operator, "POST /users", { name: `${marker}-service`, password })
  const service = await site.connect({
    clientId: marker,
    username: `${marker}-service`,
    password: Buffer.from(password)
  })
  await service.publish("tenants/acme/t/from-the-operator", "hello", { qos: 1, retain: true })
  const alone = await view(own.as, requests(reads(open)))

  await service.subscribe("tenants/acme/t/#")
  await ok(site, site.operator, "POST /bans", {
    kind: "client_id",
    value: `${marker}-banned`,
    reason: marker,
    milliseconds: null
  })
  const [rival, operator] = [await populate(site, "rival", marker), await populate(site, undefined, marker)]
  await ok(site, rival.as, "POST /accounts", { name: "dev", password: `${marker}-password` })
  const { delayed } = await ok(site, site.operator, "GET /delayed")
  const otherIds = [own, rival, operator].flatMap(({ lettersId, receiptId }) => [receiptId, lettersId])
  const ids: ReadonlyArray<string> = [...delayed.map(({ id }: { id: string }) => id), ...otherIds]

  const firstReads = reads(open).flatMap((one) => requests([one]).slice(0, 1))
  const stateOfOthers = async () => {
    const state = await view(rival.as, firstReads)
    for (const name of operatorLists) {
      const rows: ReadonlyArray<object> = (await ok(site, site.operator, `GET /${name}`))[name]
      state.set(name, rows.map((row) => steady(JSON.stringify(row))).filter((row) => !row.includes("acme")).join())
    }
    return state
  }
  const differences = (before: Map<string, string>, after: Map<string, string>, what: string) =>
    [...before].flatMap(([name, was]) =>
      after.get(name) === was ? [] : `${what} ${name}: ${was}\n  -> ${after.get(name)}`
    )

  /** Returns the leaks and the changes of others that these operations cause. */
  const walk = async (some: Operations): Promise<ReadonlyArray<string>> => {
    const found: Array<string> = []
    const before = await stateOfOthers()
    // Deletions come last, so that the other requests find something.
    const order = ["get", "post", "put", "patch", "delete"]
    const sorted = some.toSorted((one, other) => order.indexOf(one.method) - order.indexOf(other.method))
    for (const request of requests(sorted, ids)) {
      const { status, text } = await ask(site, own.as, request)
      const decoded = text.replace(
        /"(?:payload|next)":"([\w+/=-]+)"/g,
        (all, data) => all + Buffer.from(data, "base64")
      )
      const names = /rival/.test(request.path + request.body) || request.method !== "GET" ? [marker] : [marker, "rival"]
      if (names.some((name) => decoded.includes(name))) {
        found.push(`leak in ${request.method} ${request.path}: ${text.slice(0, 300)}`)
      }
      const isDefect = status >= 500 && !text.includes(`"_tag":"NoReply"`)
      if (isDefect || status === 401) found.push(`${status} for ${request.method} ${request.path}: ${text}`)
    }
    return [...found, ...differences(before, await stateOfOthers(), "change of")]
  }

  return {
    operations,
    open,
    own,
    rival,
    walk,
    /** Counts, totals, cursors and errors are the same as when the tenant was alone. */
    influences: async () => differences(alone, await view(own.as, requests(reads(open))), "others show in"),
    /** The closed operations that do not respond with 403. */
    notClosed: async () => {
      const found: Array<string> = []
      for (const one of operations.filter((one) => !open.includes(one))) {
        const request = exampleRequest(one.method, one.path, one.operation, document.components.schemas)
        const { status, text } = await ask(site, own.as, request)
        if (status !== 403 || !text.includes("Only the operator")) found.push(`${one.operation.operationId}: ${status}`)
      }
      return found
    },
    /** The clients of the others are still connected, and have got no message. */
    checkWitnesses: async () => {
      for (const client of [...rival.witnesses, ...operator.witnesses]) await client.expectNothing()
    }
  }
}
