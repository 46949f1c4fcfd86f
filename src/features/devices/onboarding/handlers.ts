// Plans and imports devices. The plan and the import judge a device with the same function.
// Invariant: a batch is checked and written in one turn, so it is imported completely or not at all.
import { Effect } from "effect"
import {
  generatePassword,
  hasGeneratedForm,
  randomPassword,
  takeBack
} from "../../../access/authentication/passwords/generatePassword.ts"
import { readRuleTable } from "../../../access/rules/parseTomlRules.ts"
import { userError } from "../../../access/users/makeUser.ts"
import { nameError, newNameError } from "../../../access/users/nameError.ts"
import type { User } from "../../../access/users/User.ts"
import { inTimeSlices, type Steps } from "../../../base/otp/inSlices.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { counted } from "../../../base/std/text.ts"
import { awaitReplicas } from "../../../manage/cluster/awaitReplicas.ts"
import { refuse } from "../../../manage/errors.ts"
import { type Scope, scopeOf, tenantField } from "../../../manage/Scope.ts"
import { changedNothing, commitChange, type Handlers, requireWritable } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { shareCheck, shareError } from "../../../manage/server/shareCheck.ts"
import { bindingError, hashed } from "../../../manage/users/handlers.ts"
import {
  asksStoreFirst,
  fitsPlaceholder,
  type Grant,
  limitToTopics,
  placeOfLimits,
  ruleWords
} from "../../../manage/users/limitToOwnTopics.ts"
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { clientNameRule, isClientName } from "../../certificates/index.ts"
import type { DeviceLabel } from "../DeviceLabel.ts"
import { devicesOn } from "../DevicesService.ts"
import { labelError } from "../labelError.ts"
import type { ImportPlan, ImportRequest, NewDevice, OnboardingApi, PlannedRow, PlanRequest } from "./api.ts"
import { batchesOf } from "./importFiles.ts"
import { readDevices } from "./readDevices.ts"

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
  | "requestLimits"
>

export const handlers: Handlers<typeof OnboardingApi, Needs> = (node) => ({
  plan: Effect.fnUntraced(function* ({ payload }) {
    const scope = yield* scopeOf(node, payload)
    yield* changedNothing
    const plan = yield* inTimeSlices(planImport(node, scope, payload))
    const obstacles = [
      ...plan.obstacles,
      scope.isConfined && payload.certificates && "Only the operator may issue certificates.",
      yield* foreseenShareError(node, scope, batchesOf(plan).flat())
    ].filter((one) => typeof one === "string")
    return { ...tenantField(scope.tenant), ...plan, obstacles }
  }),
  import: ({ payload }) => Effect.flatMap(scopeOf(node, payload), (scope) => importDevices(node, scope, payload))
})

/** A batch is stored in one turn of the event loop, during which clients wait. */
const maxBatch = 500
const maxTopics = 100
const userExists = "this user exists already"

/** A user of the operator can have a name such as "acme/dev1", if it is older than that tenant. */
const userIn = ({ builtIn }: Parts<"builtIn">, scope: Scope, name: string): User | undefined => {
  const user = builtIn.users.find(name)
  return scope.includes(user?.tenant) ? user : undefined
}

/** The expected client id of a user that is not bound, which is also its name in the placeholder of access rules. */
const ownName = (node: Parts<"builtIn">, scope: Scope, name: string): string =>
  ruleWords(node).key === "user" ? scope.unqualified(name) : name

const topicsError = (node: Parts<"builtIn">, scope: Scope, { name, topics = [] }: NewDevice): string | undefined => {
  if (topics.length === 0) return undefined
  if (scope.isConfined) return "topics need access rules, which only the operator may add. Delete this column"
  if (topics.length > maxTopics) return `a device has at most ${maxTopics} topics`
  const wrong = topics.findIndex((topic) => !validateTopicFilter(topic))
  if (wrong >= 0) return `topic ${wrong + 1} is no topic filter. Put a comma between two topics`
  if (node.builtIn.users.find(name)?.superuser) return "this user is a superuser, so topics would have no effect"
  const { own } = ruleWords(node)
  if (!fitsPlaceholder(ownName(node, scope, name)) && topics.some((topic) => topic.includes(own))) {
    return `${own} needs a name without "/", "+" and "#", and without "$" at its start`
  }
  return readRuleTable({ effect: "allow", topics }, 0).errors[0]?.message
}

/**
 * The label of a user that is not bound has its name as key, which its login finds. A device without a label gets its name as
 * display name, so that the list has it before its first connection. Undefined if there is nothing to write.
 */
const labelOf = (node: Parts<"builtIn" | "extensions">, scope: Scope, device: NewDevice): DeviceLabel | undefined => {
  const { client_id, display_name, note, tags } = device
  const name = scope.idOf(client_id ?? userIn(node, scope, device.name)?.clientId ?? ownName(node, scope, device.name))
  const former = devicesOn(node).labels.find(name)
  if ((display_name ?? note ?? tags) === undefined) {
    const named = { name, display_name: scope.unqualified(device.name), tags: [], note: "" }
    return former === undefined && labelError(named) === undefined ? named : undefined
  }
  return {
    name,
    display_name: display_name ?? former?.display_name ?? "",
    tags: [...new Set(tags ?? former?.tags)],
    note: note ?? former?.note ?? ""
  }
}

const deviceError = (
  node: Parts<"builtIn" | "extensions">,
  scope: Scope,
  device: NewDevice,
  mayUpdate: boolean
): string | undefined => {
  const { client_id, name, password } = device
  const user = node.builtIn.users.find(name)
  const exists = user !== undefined
  if (exists && !scope.includes(user.tenant)) return "this name is taken outside the tenant"
  if (exists && !mayUpdate) return userExists
  if (scope.tenant === undefined && (exists ? user.tenant : node.builtIn.tenants.claimedBy(name)) !== undefined) {
    return "this name belongs to a tenant. Name that tenant for the import"
  }
  const label = labelOf(node, scope, device)
  return (exists ? undefined : newNameError(scope.unqualified(name))) ??
    (exists && password === undefined ? nameError(name) : userError(name, password ?? "")) ??
    (client_id === undefined ? undefined : bindingError(node, name, client_id)) ??
    topicsError(node, scope, device) ?? (label && labelError(label))
}

/** Devices share an access rule if their topics differ only in their own names. */
const grantsOf = (node: Parts<"builtIn">, scope: Scope, devices: ReadonlyArray<NewDevice>): ReadonlyArray<Grant> => {
  const { own } = ruleWords(node)
  const grants = new Map<string, Grant & { names: Array<string> }>()
  for (const { name, topics: given = [] } of devices) {
    if (given.length === 0) continue
    const inTopics = ownName(node, scope, name)
    const withPlaceholder = (topic: string) =>
      topic.split("/").map((level) => level === inTopics ? own : level).join("/")
    const topics = fitsPlaceholder(inTopics) ? given.map(withPlaceholder) : given
    const key = topics.join("\0")
    const grant = grants.get(key) ?? { names: [], topics }
    grant.names.push(name)
    grants.set(key, grant)
  }
  return [...grants.values()]
}

const obstaclesTo = (
  node: Parts<"builtIn" | "clusteredNode" | "extensions">,
  scope: Scope,
  batches: ReadonlyArray<ReadonlyArray<NewDevice>>
): ReadonlyArray<string> => {
  const { rules, users } = node.builtIn
  const { labels } = devicesOn(node)
  const devices = batches.flat()
  const newUsers = devices.filter(({ name }) => users.find(name) === undefined).length
  const newRules = batches.reduce((sum, batch) => {
    const { length } = grantsOf(node, scope, batch)
    return length === 0 ? sum : sum + length + 1
  }, 0)
  return [
    newRules > 0 && !asksStoreFirst(node) &&
    `The topics would have no effect, because the broker does not ask the stored access rules first. Run \`emqttd ctl acl enable\`, or make { type = "built_in" } the first of authorization.sources.`,
    newRules > 0 && rules.size + newRules > rules.limit &&
    `The topics need ${newRules} access rules, and there would be more than authorization.max_built_in_rules.`,
    newUsers > 0 && !users.hasRoomForMore(newUsers) && "There would be more users than auth_users.max_users.",
    labels.size + devices.length > labels.limit && `There would be more than ${labels.limit} devices with a label.`
  ].filter((one) => typeof one === "string")
}

/** `loginOf` has the hashes for a device with a password. An update keeps all that the device does not name. */
const recordsOf = (
  node: Parts<"builtIn" | "extensions">,
  scope: Scope,
  devices: ReadonlyArray<NewDevice>,
  loginOf: (device: NewDevice) => User | undefined
) => {
  const users = devices.flatMap((device): ReadonlyArray<User> => {
    const { client_id, name } = device
    const before = userIn(node, scope, name)
    const login = loginOf(device) ?? before
    const kept = { superuser: before?.superuser ?? false, clientId: client_id ?? before?.clientId }
    return login === undefined ? [] : [{ ...before, ...login, ...kept, name, tenant: scope.tenant }]
  })
  // Several users can have one client id. Its label must count once for the share.
  const all = devices.flatMap((device) => labelOf(node, scope, device) ?? [])
  const labels = [...new Map(all.map((label) => [label.name, label])).values()]
  return { users, labels, writes: [[node.builtIn.users, users], [devicesOn(node).labels, labels]] as const }
}

/** Checks the whole file against a tenant's share, so that no import stops halfway. One sample stands for all hashes. */
const foreseenShareError = Effect.fnUntraced(function* (node: Needs, scope: Scope, devices: ReadonlyArray<NewDevice>) {
  if (scope.tenant === undefined) return undefined
  const sample = yield* hashed(node, "sample", generatePassword(), false)
  const { writes } = recordsOf(node, scope, devices, ({ password }) => password === undefined ? undefined : sample)
  return shareError(node, scope.tenant, scope.isConfined, writes)
})

/** Slow hashes and long rows make a batch smaller, so that its request is short and fits `http.max_body`. */
const weightOf = ({ builtIn }: Parts<"builtIn">, device: NewDevice): number => {
  const { auth_scram: { iterations, mechanisms }, http } = builtIn.settings()
  const rounds = device.password === undefined ? 0 : (device.generated ? 0 : 100_000) + mechanisms.length * iterations
  const share = Buffer.byteLength(JSON.stringify(device)) / (Math.min(http.maxBody, 2 ** 20) / 2)
  return Math.max(1, rounds / 2_000, share * maxBatch)
}

function* planImport(
  node: Parts<"builtIn" | "clusteredNode" | "extensions">,
  scope: Scope,
  { certificates, columns, existing, file }: PlanRequest
): Steps<ImportPlan> {
  const read = readDevices(Buffer.from(file, "base64"), scope.isConfined ? "tenant" : "operator", columns)
  if ("message" in read) {
    const row = { line: read.line, result: "error", error: read.message, device: { name: "" } } as const
    return { rows: [row], columns: read.columns ?? [], warnings: [], obstacles: [], separator: "," }
  }
  const rows: Array<PlannedRow> = []
  const lineOfName = new Map<string, number>()
  const lineOfId = new Map<string, number>()
  let [batch, weight] = [0, 0]
  for (const { device: given, error: inRow, line } of read.rows) {
    yield
    const [name, short] = [scope.qualified(given.name), scope.unqualified(given.name)]
    const { client_id = ownName(node, scope, name) } = given
    const exists = userIn(node, scope, name) !== undefined
    const password = given.password ?? (exists ? undefined : randomPassword())
    const generated = password !== undefined && (given.generated ?? given.password === undefined) &&
      hasGeneratedForm(password)
    // JSON would have null for each field that is undefined.
    const fields = Object.entries({ ...given, name, password, generated: generated || undefined })
    const device = { name, ...Object.fromEntries(fields.filter(([, value]) => value !== undefined)) }
    const isSkipped = exists && existing === "skip"
    const inFile = inRow ?? nameError(short) ??
      (lineOfName.has(name) ? `line ${lineOfName.get(name)} has the same name` : undefined) ??
      (lineOfId.has(client_id) ? `line ${lineOfId.get(client_id)} has the same client id` : undefined) ??
      (certificates && !isClientName(short) ? `a name for a certificate has ${clientNameRule}` : undefined)
    const error = inFile ?? (isSkipped ? undefined : deviceError(node, scope, device, existing === "update"))
    const isConflict = inFile === undefined && exists && existing === undefined
    if (!lineOfName.has(name)) lineOfName.set(name, line)
    if (!lineOfId.has(client_id)) lineOfId.set(client_id, line)
    if (error !== undefined) rows.push({ line, result: "error", error, ...isConflict && { exists }, device: { name } })
    else if (isSkipped) rows.push({ line, result: "skip", device: { name } })
    else {
      const own = weightOf(node, device)
      if (weight > 0 && weight + own > maxBatch) [batch, weight] = [batch + 1, 0]
      weight += own
      rows.push({
        line,
        result: exists ? "update" : "add",
        batch,
        is_password_new: password !== given.password,
        device
      })
    }
  }
  const batches = batchesOf({ rows })
  const limited = batches.flat().flatMap(({ name, topics }) => topics === undefined ? [] : name)
  const earlier = limited.length === 0 ? [] : placeOfLimits(node, limited).earlier.map(({ number }) => number)
  const denials = `These access rules come first, and may deny some of the topics: ${earlier.slice(0, 20).join(", ")}.`
  // An export of the list has the column client_id too.
  const bound = batches.flat().filter(({ client_id, name }) => {
    const user = node.builtIn.users.find(name)
    return user !== undefined && client_id !== undefined && client_id !== user.clientId
  }).length
  const binding = `This binds ${
    counted(bound, "existing user")
  } to the client id in the file, and no other one will work. To avoid that, delete the column client_id.`
  const warnings = [...read.warnings, ...earlier.length === 0 ? [] : [denials], ...bound === 0 ? [] : [binding]]
  return {
    rows,
    columns: read.columns,
    warnings,
    obstacles: obstaclesTo(node, scope, batches),
    separator: read.separator === ";" ? ";" : ","
  }
}

const importDevices = Effect.fnUntraced(function* (node: Needs, scope: Scope, request: ImportRequest) {
  const { tenants, users } = node.builtIn
  const { update = false } = request
  const devices = request.devices.map((device) => ({ ...device, name: scope.qualified(device.name) }))
  if (devices.length === 0 || devices.length > maxBatch) {
    return yield* refuse(`a request takes 1 to ${maxBatch} devices`)
  }
  if (new Set(devices.map(({ name }) => name)).size < devices.length) return yield* refuse("a name is repeated")
  const refusal = (): string | undefined => {
    if (scope.tenant !== undefined && !tenants.isCurrent(scope.tenant)) return "the tenant was removed"
    for (const device of devices) {
      const error = deviceError(node, scope, device, update)
      if (error !== undefined) return `${device.name.slice(0, 100)}: ${error}`
    }
    return obstaclesTo(node, scope, [devices])[0]
  }
  const early = refusal()
  if (early !== undefined) return yield* refuse(early)
  const logins = new Map<string, User>()
  for (const { generated, name, password } of devices) {
    if (password === undefined) continue
    logins.set(name, yield* hashed(node, name, (generated ? takeBack(password) : undefined) ?? password, false))
  }
  yield* requireWritable(node)
  const refusalOf = yield* shareCheck(node)
  // Other requests ran during the hashes. Nothing waits from here to the last `put`.
  const late = refusal()
  if (late !== undefined) return yield* refuse(late)
  const records = recordsOf(node, scope, devices, ({ name }) => logins.get(name))
  const aboveShare = refusalOf(scope.tenant, ...records.writes)
  if (aboveShare !== undefined) return yield* aboveShare
  // The access rules come first, so no user exists without them.
  const grants = grantsOf(node, scope, devices)
  const rules = grants.length === 0 ? [] : limitToTopics(node, grants)
  if (rules instanceof InputError) return yield* refuse(rules.reason)
  const usersBefore = users.size
  for (const user of records.users) users.put(user)
  for (const label of records.labels) devicesOn(node).name(label)
  const added = users.size - usersBefore
  const counts = { added, updated: devices.length - added }
  const names = devices.map(({ name }) => name)
  yield* commitChange(node, "devices imported", {
    ...counts,
    access_rules: rules.length,
    first: names[0],
    last: names.at(-1)
  })
  yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
  return counts
})
