// Shows and changes the stored settings.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { listSettings } from "../../config/listSettings.ts"
import { differenceOf, shownValue } from "../../config/stored/shownValues.ts"
import { fixedAt } from "../../config/stored/withStored.ts"
import { ascending } from "../../std/collections.ts"
import type { Handlers } from "../server/Handlers.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import { notWritableBecause } from "../server/requireWritable.ts"
import type { Config, ConfigApi, RevisionEntry } from "./api.ts"
import { changeSettings, revisionNamed } from "./changeSettings.ts"
import { describeSettings } from "./describeSettings.ts"
import { readOnlyBecause } from "./draftChange.ts"
import { exportToml } from "./exportToml.ts"
import { mostRevisions } from "./stored/Revisions.ts"

export const handlers: Handlers<typeof ConfigApi> = (node) => {
  const { nodeSettings } = node
  const { revisions } = nodeSettings
  return {
    change: ({ payload }) => changeSettings(node, payload),
    // These two responses bypass their schema, which would write null for each missing field.
    show: () =>
      Effect.map(node.settingsPeers.states, (all) => HttpServerResponse.jsonUnsafe({ ...configOf(node), ...all })),
    schema: ({ query }) =>
      Effect.succeed(HttpServerResponse.jsonUnsafe({ tables: describeSettings(query.table?.split(",")) })),
    history: () => Effect.succeed({ revisions: historyOf(node) }),
    diff: Effect.fnUntraced(function* ({ query }) {
      const to = yield* revisionNamed(node, query.to ?? revisions.latest.id)
      const from = yield* revisionNamed(node, query.from ?? (to.parent || to.id))
      return { from: from.number, to: to.number, difference: differenceOf(from.values, to.values) }
    }),
    export: () =>
      Effect.succeed({
        revision: revisions.latest.number,
        toml: exportToml(nodeSettings.inForce.base, revisions.latest)
      })
  }
}

const configOf = (node: ManagedNode): Omit<Config, "nodes"> => {
  const { inForce: { base, loaded }, revisions: { latest } } = node.nodeSettings
  const reason = readOnlyBecause(node) ?? notWritableBecause(node)
  return {
    revision: latest.number,
    writable: reason === undefined,
    read_only_because: reason,
    stored: [...latest.values].sort(([one], [other]) => ascending(one, other))
      .map(([key, value]) => ({ key, value: shownValue(key, value), overridden_by: fixedAt(base, key) })),
    fixed: listSettings(loaded.settings, [loaded]).filter(({ key }) => fixedAt(base, key) !== undefined)
  }
}

const historyOf = ({ nodeSettings: { revisions } }: ManagedNode): ReadonlyArray<RevisionEntry> => {
  const { all, latest, lost } = revisions
  return all.filter((one, index) => index < mostRevisions || lost.includes(one)).map((one) => ({
    revision: one.number,
    id: one.id,
    author: one.author,
    node: one.node,
    time: one.time,
    state: one === latest ? "current" : lost.includes(one) ? "lost" : "earlier",
    difference: differenceOf(revisions.get(one.parent)?.values ?? new Map(), one.values)
  }))
}
