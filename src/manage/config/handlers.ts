// Shows, describes, exports and changes the stored settings.
import { Effect, Record, Result, Schema } from "effect"
import { HttpServerResponse } from "effect/http"
import { isAbsolute, relative, resolve, sep } from "node:path"
import { ascending } from "../../base/std/collections.ts"
import { type Catalog, catalogOf } from "../../config/Catalog.ts"
import { commonTasks } from "../../config/settingsByTask.ts"
import { listSettings } from "../../config/listSettings.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { settingsTree, treeToToml } from "../../config/renderSettings.ts"
import { assignmentSource, isTree, mergeTrees, type Tree, valueAt } from "../../config/SettingsSource.ts"
import { hidden } from "../../config/shownAddress.ts"
import { settingAt, settingsOf } from "../../config/stored/keys.ts"
import type { Revision, StoredValues } from "../../config/stored/Revision.ts"
import { differenceOf, shownValue } from "../../config/stored/shownValues.ts"
import { fixedAt, keepsWebSocket, storedSource, valuesInEffect, withStored } from "../../config/stored/withStored.ts"
import { isFileOnly, isLive, paragraphsOf, type Section, type Setting, summaryOf } from "../../config/table.ts"
import { type Handlers, notWritableBecause } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Config, ConfigApi, RevisionEntry, SettingDeclaration, TableDeclaration } from "./api.ts"
import { changeSettings, revisionNamed } from "./changeSettings.ts"
import { readOnlyBecause } from "./draftChange.ts"
import { maxRevisions } from "./stored/Revisions.ts"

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

export const handlers: Handlers<typeof ConfigApi, Needs> = (node) => {
  const { nodeSettings } = node
  const { revisions } = nodeSettings
  return {
    change: ({ payload }) => changeSettings(node, payload),
    // These two responses bypass their schema, which would write null for each missing field.
    show: () =>
      Effect.map(node.settingsPeers.states, (all) => HttpServerResponse.jsonUnsafe({ ...configOf(node), ...all })),
    schema: ({ query }) =>
      Effect.succeed(
        HttpServerResponse.jsonUnsafe({
          tables: describeSettings(revisions.catalog, query.table?.split(",")),
          tasks: describeTasks(revisions.catalog)
        })
      ),
    history: () => Effect.succeed({ revisions: historyOf(node) }),
    diff: Effect.fnUntraced(function* ({ query }) {
      const to = yield* revisionNamed(node, query.to ?? revisions.latest.id)
      const from = yield* revisionNamed(node, query.from ?? (to.parent || to.id))
      return { from: from.number, to: to.number, difference: differenceOf(revisions.catalog, from.values, to.values) }
    }),
    export: () =>
      Effect.succeed({
        revision: revisions.latest.number,
        toml: exportToml(nodeSettings.inForce.base, revisions.latest)
      })
  }
}

const configOf = (node: Needs): Omit<Config, "nodes"> => {
  const { inForce: { base, loaded }, revisions: { latest } } = node.nodeSettings
  const reason = readOnlyBecause(node) ?? notWritableBecause(node)
  return {
    revision: latest.number,
    writable: reason === undefined,
    read_only_because: reason,
    stored: [...latest.values].sort(([one], [other]) => ascending(one, other))
      .map(([key, value]) => ({
        key,
        value: shownValue(catalogOf(base.settings), key, value),
        overridden_by: fixedAt(base, key)
      })),
    fixed: listSettings(loaded.settings, [loaded]).filter(({ key }) => fixedAt(base, key) !== undefined)
  }
}

const historyOf = ({ nodeSettings: { revisions } }: Parts<"nodeSettings">): ReadonlyArray<RevisionEntry> => {
  const { all, latest, lost } = revisions
  return all.filter((one, index) => index < maxRevisions || lost.includes(one)).map((one) => ({
    revision: one.number,
    id: one.id,
    author: one.author,
    node: one.node,
    time: one.time,
    state: one === latest ? "current" : lost.includes(one) ? "lost" : "earlier",
    difference: differenceOf(revisions.catalog, revisions.get(one.parent)?.values ?? new Map(), one.values)
  }))
}

const isJson = Schema.is(Schema.Json)

const describeSetting = (section: Section, setting: Setting): SettingDeclaration => {
  const { codec, explanation, fields, key, label, marks } = setting
  const written = Schema.encodeUnknownSync(codec.schema())(setting.default)
  const conditions = section.conditions?.filter(({ settings }) => settings.includes(setting)) ?? []
  return {
    key,
    label,
    summary: summaryOf(explanation),
    only_if: conditions.length === 0 ? undefined : conditions.map(({ on, values }) => ({ key: on.key, values })),
    ...codec.shape,
    use: codec.use?.kind,
    explanation: paragraphsOf(explanation, codec.shape),
    default: isJson(written) ? written : null,
    required: marks.includes("required"),
    secret: codec.isSecret,
    file_only: isFileOnly(section, setting),
    live: isLive(section, setting),
    fields: fields && Object.values(fields).map((one) => describeSetting(section, one))
  }
}

/**
 * Turns the declarations of the settings into the response from which the page makes its forms. Without `names` it
 * describes all tables.
 */
export const describeSettings = (
  { sections }: Catalog,
  names: ReadonlyArray<string> | undefined
): ReadonlyArray<TableDeclaration> =>
  Record.toEntries(sections).filter(([name]) => names?.includes(name) ?? true).map(([name, section]) => ({
    name,
    category: section.category,
    named: section.example !== undefined,
    example: section.example,
    explanation: section.explanation === undefined ? [] : paragraphsOf(section.explanation),
    settings: settingsOf(section).map((one) => describeSetting(section, one))
  }))

const describeTasks = ({ declarations }: Catalog) =>
  commonTasks(declarations).map(({ settings, title }) => ({ title, keys: settings.map(({ key }) => key) }))

/**
 * Writes the stored settings as a settings file. A broker with this file and the same store has the same settings. So a
 * line with a secret is a comment, which leaves the stored secret in force.
 */
export const exportToml = (base: LoadedSettings, { number, values }: Revision): string => {
  const shown = new Map([...values].map(([key, value]) => [key, shownValue(catalogOf(base.settings), key, value)]))
  const withWebSocket: StoredValues = keepsWebSocket(base, values) && !values.has("listeners.ws.enabled")
    ? new Map([...shown, ["listeners.ws.enabled", true]])
    : shown
  const { tree } = storedSource(withWebSocket)
  const lines = treeToToml(mergeTrees(tree, wholePaths(base, values))).trimEnd().split("\n")
  const hasSecret = (line: string) => line.includes(hidden)
  return [
    `# The stored settings of revision ${number}.`,
    ...(lines.some(hasSecret) ? ["# Lines with a secret are comments. Fill them in, or leave these keys stored."] : []),
    "",
    ...lines.map((line) => hasSecret(line) ? `# ${line}` : line)
  ].join("\n").trimEnd() + "\n"
}

/**
 * A stored path begins in the folder `files` of the data directory. A path in a settings file does not. It stays
 * relative if that of the data directory is, so that both can move together.
 */
const wholePaths = (base: LoadedSettings, values: StoredValues): Tree => {
  const loaded = withStored(base, values)
  if (Result.isFailure(loaded)) return {}
  const tree = settingsTree(loaded.success.settings)
  const { dataDir } = base.settings.node
  const asWritten = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(asWritten)
    if (isTree(value)) return Record.map(value, asWritten)
    const isInDataDir = typeof value === "string" && value.startsWith(resolve(dataDir) + sep)
    return isInDataDir && !isAbsolute(dataDir) ? relative(".", value) : value
  }
  return assignmentSource([...valuesInEffect(base, values).keys()].flatMap((key) => {
    const [use, path] = [settingAt(catalogOf(base.settings), key)?.codec.use, key.split(".")]
    return use !== undefined && "mapPaths" in use ? [{ path, value: asWritten(valueAt(tree, path)), origin: "" }] : []
  })).tree
}
