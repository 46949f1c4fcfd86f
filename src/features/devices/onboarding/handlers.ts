// Plans and imports devices. The plan and the import judge a device with the same function.
// Invariant: a batch is checked and written in one turn, so it is imported completely or not at all.
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import {
  generatePassword,
  hasGeneratedForm,
  randomPassword,
  takeBack
} from "../../../access/authentication/passwords/generatePassword.ts"
import { isGenerated } from "../../../access/authentication/passwords/PasswordHash.ts"
import { verifyPassword } from "../../../access/authentication/passwords/verifyPassword.ts"
import { readRuleTable } from "../../../access/rules/parseTomlRules.ts"
import { userError } from "../../../access/users/makeUser.ts"
import { nameError, newNameError } from "../../../access/users/nameError.ts"
import type { User } from "../../../access/users/User.ts"
import { inTimeSlices, type Steps } from "../../../base/otp/inSlices.ts"
import { sumOf } from "../../../base/std/collections.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { counted } from "../../../base/std/text.ts"
import { awaitReplicas } from "../../../manage/cluster/awaitReplicas.ts"
import { asRefused, refuse } from "../../../manage/errors.ts"
import { previewChange, type PreviewingNode } from "../../../manage/preview/previewChange.ts"
import { type Scope, scopeOf, tenantField } from "../../../manage/Scope.ts"
import { changedNothing, commitChange, type Handlers, requireWritable } from "../../../manage/server/Handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { shareCheck, shareError } from "../../../manage/server/shareCheck.ts"
import { bindingError, hashed } from "../../../manage/users/handlers.ts"
import {
  asksStoreFirst,
  fitsPlaceholder,
  type Limit,
  placeOfLimits,
  ruleWords,
  UserLimits
} from "../../../manage/users/limitToOwnTopics.ts"
import { validateTopicFilter } from "../../../mqtt/Topic.ts"
import { clientNameRule, isClientName } from "../../certificates/index.ts"
import type { DeviceLabel } from "../DeviceLabel.ts"
import { devicesOn } from "../DevicesService.ts"
import { labelError } from "../labelError.ts"
import type { ImportPlan, ImportRequest, NewDevice, OnboardingApi, PlannedRow, PlanRequest } from "./api.ts"
import type { Column } from "./columns.ts"
import { batchesOf } from "./importFiles.ts"
import { readDevices } from "./readDevices.ts"

type Needs =
  & PreviewingNode
  & Parts<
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
    const read = readDevices(
      Buffer.from(payload.file, "base64"),
      scope.isConfined ? "tenant" : "operator",
      payload.columns
    )
    const given = "message" in read || payload.existing !== "update" ? [] : read.rows.map(({ device }) => device)
    const samePasswords = yield* comparePasswords(node, scope, given, compareMillis)
    const plan = yield* inTimeSlices(planImport(node, scope, { ...payload, read, samePasswords }))
    const preview = yield* previewImport(node, scope, batchesOf(plan).flat())
    const obstacles = [
      ...plan.obstacles,
      scope.isConfined && payload.certificates && "Only the operator may issue certificates.",
      yield* foreseenShareError(node, scope, batchesOf(plan).flat())
    ].filter((one) => typeof one === "string")
    return { ...tenantField(scope.tenant), ...plan, obstacles, preview }
  }),
  import: ({ payload }) => Effect.flatMap(scopeOf(node, payload), (scope) => importDevices(node, scope, payload))
})

/** A batch is stored in one turn of the event loop, during which clients wait. */
const maxBatch = 500
const maxTopics = 100
/** The plan compares slow hashes for this long, so that it responds in time. */
const compareMillis = 8_000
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

const clientIdAfter = (user: User | undefined, { client_id }: NewDevice): string | undefined =>
  client_id === undefined ? user?.clientId : client_id || undefined

/** The label of a user that is not bound has its name as key, which its login finds. */
const labelNameOf = (node: Parts<"builtIn">, scope: Scope, device: NewDevice): string =>
  scope.idOf(clientIdAfter(userIn(node, scope, device.name), device) ?? ownName(node, scope, device.name))

const labelFields = ["display_name", "note", "tags"] as const
const noLabel = { display_name: "", note: "", tags: [] }

const changesOfLabel = (label: DeviceLabel, former: Omit<DeviceLabel, "name"> = noLabel) =>
  labelFields.filter((field) => !isDeepStrictEqual([label[field]].flat().sort(), [former[field]].flat().sort()))

/**
 * A device without a label gets its name as display name, so that the list has it before its first connection. An empty
 * cell leaves that name. Undefined if there is nothing to write.
 */
const labelOf = (node: Parts<"builtIn" | "extensions">, scope: Scope, device: NewDevice): DeviceLabel | undefined => {
  const { display_name, note, tags } = device
  const [name, short] = [labelNameOf(node, scope, device), scope.unqualified(device.name)]
  const former = devicesOn(node).labels.find(name)
  if (former === undefined && !display_name && !note && !tags?.length) {
    const named = { ...noLabel, name, display_name: short }
    return labelError(named) === undefined ? named : undefined
  }
  const label = {
    name,
    display_name: display_name === "" && former?.display_name === short
      ? short
      : display_name ?? former?.display_name ?? "",
    tags: [...new Set(tags ?? former?.tags)],
    note: note ?? former?.note ?? ""
  }
  return changesOfLabel(label, former).length === 0 ? undefined : label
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
    (client_id ? bindingError(node, name, client_id) : undefined) ??
    topicsError(node, scope, device) ?? (label && labelError(label))
}

/** Devices share an access rule if their topics differ only in their own names. A tenant changes no access rules. */
const limitsOf = (node: Parts<"builtIn">, scope: Scope, devices: ReadonlyArray<NewDevice>): ReadonlyArray<Limit> =>
  devices.flatMap(({ name, topics: given }) => {
    if (given === undefined || scope.isConfined) return []
    const inTopics = ownName(node, scope, name)
    const withPlaceholder = (topic: string) =>
      topic.split("/").map((level) => level === inTopics ? ruleWords(node).own : level).join("/")
    const topics = [...new Set(fitsPlaceholder(inTopics) ? given.map(withPlaceholder) : given)]
    return [{ name, topics, isNew: userIn(node, scope, name) === undefined }]
  })

/** The columns in which a device differs from what the broker has. */
const changesOf = (
  node: Parts<"builtIn" | "extensions">,
  scope: Scope,
  device: NewDevice,
  { isSamePassword, limits }: { readonly limits: UserLimits; readonly isSamePassword: boolean }
): ReadonlyArray<Column> => {
  const [user, label] = [userIn(node, scope, device.name), labelOf(node, scope, device)]
  return [
    ...device.password === undefined || isSamePassword ? [] : ["password" as const],
    ...clientIdAfter(user, device) === user?.clientId ? [] : ["client_id" as const],
    ...limitsOf(node, scope, [device]).some((limit) => limits.differs(limit)) ? ["topics" as const] : [],
    ...label === undefined ? [] : changesOfLabel(label, devicesOn(node).labels.find(label.name))
  ]
}

/**
 * Says for each user with a password in the file whether it has that password already, with the keys for all mechanisms
 * of SCRAM. After `millis` it leaves out the users with slow hashes.
 */
const comparePasswords = Effect.fnUntraced(
  function* (node: Needs, scope: Scope, devices: ReadonlyArray<NewDevice>, millis = Infinity) {
    const same = new Map<string, boolean>()
    const deadline = node.scheduler.refresh() + millis
    const { mechanisms } = node.builtIn.scram.settings
    for (const { name, password } of devices) {
      const user = userIn(node, scope, scope.qualified(name))
      if (user === undefined || password === undefined || userError(name, password) !== undefined) continue
      const isSlow = !isGenerated(user.passwordHash)
      if (isSlow && node.scheduler.refresh() > deadline) continue
      const verify = Effect.mapError(verifyPassword(user.passwordHash, Buffer.from(password)), asRefused)
      const hasKeys = mechanisms.every((one) => user.scram.has(one))
      same.set(user.name, hasKeys && (yield* isSlow ? node.requestLimits.hashingUsers.withPermit(verify) : verify))
    }
    return same
  }
)

const previewImport = (node: Needs, scope: Scope, devices: ReadonlyArray<NewDevice>) =>
  previewChange(node, {
    scope: scope.tenant,
    rules: new UserLimits(node).editsFor(limitsOf(node, scope, devices)),
    users: devices.flatMap((device) => {
      const user = userIn(node, scope, device.name)
      const clientId = clientIdAfter(user, device)
      return user === undefined || clientId === user.clientId ? [] : [{ name: user.name, clientId }]
    })
  })

const obstaclesTo = (
  node: Parts<"builtIn" | "clusteredNode" | "extensions">,
  scope: Scope,
  batches: ReadonlyArray<ReadonlyArray<NewDevice>>
): ReadonlyArray<string> => {
  const { rules, users } = node.builtIn
  const { labels } = devicesOn(node)
  const devices = batches.flat()
  const newUsers = devices.filter(({ name }) => users.find(name) === undefined).length
  const newLabels = devices.filter((device) => labels.find(labelNameOf(node, scope, device)) === undefined).length
  const limits = new UserLimits(node)
  const newRules = sumOf(batches, (batch) => limits.editsFor(limitsOf(node, scope, batch)).added.length)
  return [
    newRules > 0 && !asksStoreFirst(node) &&
    `The topics would have no effect, because the broker does not ask the stored access rules first. Run \`emqttd ctl acl enable\`, or make { type = "built_in" } the first of authorization.sources.`,
    newRules > 0 && rules.size + newRules > rules.limit &&
    `The topics need ${newRules} access rules, and there would be more than authorization.max_built_in_rules.`,
    newUsers > 0 && !users.hasRoomForMore(newUsers) && "There would be more users than auth_users.max_users.",
    labels.size + newLabels > labels.limit && `There would be more than ${labels.limit} devices with a label.`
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
    const { name } = device
    const before = userIn(node, scope, name)
    const login = loginOf(device) ?? before
    const kept = { superuser: before?.superuser ?? false, clientId: clientIdAfter(before, device) }
    const isSame = login === before && kept.clientId === before?.clientId
    return login === undefined || isSame ? [] : [{ ...before, ...login, ...kept, name, tenant: scope.tenant }]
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
  { certificates, existing, read, samePasswords }: PlanRequest & {
    readonly read: ReturnType<typeof readDevices>
    readonly samePasswords: ReadonlyMap<string, boolean>
  }
): Steps<ImportPlan> {
  if ("message" in read) {
    const row = { line: read.line, result: "error", error: read.message, device: { name: "" } } as const
    return { rows: [row], columns: read.columns ?? [], warnings: [], obstacles: [], separator: "," }
  }
  const rows: Array<PlannedRow> = []
  const lineOfName = new Map<string, number>()
  const lineOfId = new Map<string, number>()
  const limits = new UserLimits(node)
  let [batch, weight, uncompared] = [0, 0, 0]
  for (const { device: given, error: inRow, line } of read.rows) {
    yield
    const [name, short] = [scope.qualified(given.name), scope.unqualified(given.name)]
    const client_id = given.client_id || ownName(node, scope, name)
    const exists = userIn(node, scope, name) !== undefined
    const password = given.password ?? (exists ? undefined : randomPassword())
    const generated = password !== undefined && (given.generated ?? given.password === undefined) &&
      hasGeneratedForm(password)
    const whole = { ...given, name, password, generated: generated || undefined }
    const changes = changesOf(node, scope, whole, { limits, isSamePassword: samePasswords.get(name) === true })
    // JSON would have null for each field that is undefined. An empty cell matters only if it deletes a value.
    const fields = Object.entries(whole).filter(([column, value]) =>
      value === "" || (Array.isArray(value) && value.length === 0)
        ? changes.some((one) => one === column)
        : value !== undefined
    )
    const device = { name, ...Object.fromEntries(fields) }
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
    else if (exists && changes.length === 0) rows.push({ line, result: "skip", changes, device: { name } })
    else {
      if (exists && password !== undefined && !samePasswords.has(name)) uncompared++
      const own = weightOf(node, device)
      if (weight > 0 && weight + own > maxBatch) [batch, weight] = [batch + 1, 0]
      weight += own
      rows.push({
        line,
        result: exists ? "update" : "add",
        ...exists && { changes },
        batch,
        is_password_new: password !== given.password,
        device
      })
    }
  }
  const batches = batchesOf({ rows })
  const limited = rows.flatMap(({ changes, device: { name, topics = [] } }) =>
    topics.length > 0 && changes?.includes("topics") !== false ? name : []
  )
  const earlier = limited.length === 0 ? [] : placeOfLimits(node, limited).earlier.map(({ number }) => number)
  const denials = `These access rules come first, and may deny some of the topics: ${earlier.slice(0, 20).join(", ")}.`
  // An export of the list has the column client_id too.
  const bound = batches.flat().filter(({ client_id, name }) => {
    const user = node.builtIn.users.find(name)
    return user !== undefined && Boolean(client_id) && client_id !== user.clientId
  }).length
  const binding = `This binds ${
    counted(bound, "existing user")
  } to the client id in the file, and no other one will work. To avoid that, delete the column client_id.`
  const unknown = `There was no time to compare ${
    counted(uncompared, "password")
  }. The import compares them, and changes only those that differ.`
  const freed = rows.filter(({ changes, device }) => changes?.includes("topics") && device.topics?.length === 0).length
  const unlimited = `An empty cell deletes the limit on the topics of ${
    counted(freed, "user")
  }, so only the other access rules apply. To avoid that, fill in or delete the column topics.`
  const warnings = [
    ...read.warnings,
    ...freed === 0 ? [] : [unlimited],
    ...earlier.length === 0 ? [] : [denials],
    ...bound === 0 ? [] : [binding],
    ...uncompared === 0 ? [] : [unknown]
  ]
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
  const samePasswords = yield* comparePasswords(node, scope, devices)
  for (const { generated, name, password } of devices) {
    if (password === undefined || samePasswords.get(name) === true) continue
    logins.set(name, yield* hashed(node, name, (generated ? takeBack(password) : undefined) ?? password, false))
  }
  const preview = yield* previewImport(node, scope, devices)
  yield* requireWritable(node)
  const refusalOf = yield* shareCheck(node)
  // Other requests ran during the hashes. Nothing waits from here to the last `put`.
  const late = refusal()
  if (late !== undefined) return yield* refuse(late)
  const gone = devices.find(({ name }) => samePasswords.get(name) === true && users.find(name) === undefined)
  if (gone !== undefined) return yield* refuse(`${gone.name.slice(0, 100)}: this user was just deleted. Try again`)
  const limits = new UserLimits(node)
  const changed = devices.filter((device) =>
    changesOf(node, scope, device, { limits, isSamePassword: !logins.has(device.name) }).length > 0
  )
  if (changed.length === 0) return yield* Effect.as(changedNothing, { added: 0, updated: 0, preview })
  const records = recordsOf(node, scope, changed, ({ name }) => logins.get(name))
  const aboveShare = refusalOf(scope.tenant, ...records.writes)
  if (aboveShare !== undefined) return yield* aboveShare
  // The access rules come first, so no user exists without them.
  const rules = node.builtIn.rules.edit(limits.editsFor(limitsOf(node, scope, changed)))
  if (rules instanceof InputError) return yield* refuse(rules.reason)
  const usersBefore = users.size
  for (const user of records.users) users.put(user)
  for (const label of records.labels) devicesOn(node).name(label)
  const added = users.size - usersBefore
  const counts = { added, updated: changed.length - added }
  const names = changed.map(({ name }) => name)
  yield* commitChange(node, "devices imported", {
    ...counts,
    access_rules: rules.length,
    first: names[0],
    last: names.at(-1)
  })
  yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
  return { ...counts, preview }
})
