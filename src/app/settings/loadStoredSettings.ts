// The phase of a start that follows the store: reads the revisions, and decides with which settings the node starts.
import { Effect } from "effect"
import { Uploads } from "../../access/uploads/Uploads.ts"
import { catalogOf } from "../../config/Catalog.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { noRevision, type Revision, revisionOf } from "../../config/stored/Revision.ts"
import { storedSettingsMode } from "../../config/stored/withStored.ts"
import { hasHadStored, readApplied } from "../../manage/config/stored/appliedFile.ts"
import { revisionKindName, Revisions } from "../../manage/config/stored/Revisions.ts"
import {
  checkOnNode,
  mergeValidator,
  usableSettings,
  withoutStored
} from "../../manage/config/stored/usableSettings.ts"
import { loadersOf } from "../../store/ReplicatedRecords.ts"
import { loader, recordState } from "../../store/StoredState.ts"
import type { HttpListeners } from "../http/HttpListeners.ts"
import type { Foundation } from "../start/makeFoundation.ts"
import type { DurableStore } from "../store/openStore.ts"

export const loadStoredSettings = Effect.fnUntraced(function* (
  { log, settings }: Foundation,
  store: DurableStore,
  base: LoadedSettings,
  http: HttpListeners | undefined
) {
  const found: Array<Revision> = []
  const state = recordState(store, { [revisionKindName]: loader(revisionOf, (revision) => found.push(revision)) })
  yield* state.restore
  const revisions = new Revisions(catalogOf(settings), store.journal, found.splice(0))
  if (storedSettingsMode(base) !== "on") return { revisions, state, tried: noRevision, usable: withoutStored(base) }
  if (revisions.latest === noRevision && settings.node.worker > 1) {
    const ofNode = yield* latestOfFirstWorker(base)
    if (ofNode !== noRevision) revisions.add(ofNode)
  }
  // A store that comes from a backup has the uploads, but its folder does not have their files yet.
  if (revisions.latest !== noRevision) {
    yield* recordState(store, loadersOf(new Uploads(settings.node, store.journal, log))).restore
  }
  const open = { mqtt: [], http: http?.addresses.map(({ port }) => port) ?? [] }
  // The node may have stopped between the arrival of a revision and its merge. NodeSettings.ts stores the merge.
  const latest = (yield* revisions.merged(mergeValidator(base, checkOnNode()))).at(-1) ?? revisions.latest
  const applied = revisions.get((yield* readApplied(settings.node.dataDir)) ?? "")
  const usable = yield* usableSettings(base, [latest, applied], checkOnNode(open))
  // No link is up yet, so `revisions` has only those of the store.
  return { revisions, state, tried: revisions.latest, usable }
})

/** The cluster brings a new worker the revisions too, but too late for settings that apply only at a start. */
const latestOfFirstWorker = Effect.fnUntraced(function* (base: LoadedSettings): Effect.fn.Return<Revision> {
  if (!(yield* hasHadStored(base.settings.node))) return noRevision
  const { latestOnDisk } = yield* Effect.promise(() => import("./storedOnDisk.ts"))
  return yield* Effect.catch(
    latestOnDisk(base),
    ({ message }) =>
      Effect.as(
        Effect.logWarning("stored settings: those of the first worker cannot be read", { reason: message }),
        noRevision
      )
  )
})
