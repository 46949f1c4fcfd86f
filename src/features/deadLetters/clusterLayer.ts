// Brings dead letters to another node: to their receiver there, or into its store when this node leaves.
import { Effect, Layer } from "effect"
import { Buffer } from "node:buffer"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import type { Addressee } from "../../broker/session/giveUp.ts"
import { redeliver, type Redelivery, type RedeliveryRequest } from "../../broker/session/redeliver.ts"
import { type Codec, requestKind } from "../../cluster/requests/RequestKind.ts"
import { readPending, writePending } from "../../cluster/sessions/sessionFrames.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import { refuse } from "../../manage/errors.ts"
import { addHooks, ownCluster } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { DeliveryState, type StoredDelivery } from "../../store/Engine.ts"
import { RecordReader } from "../../store/records/RecordReader.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { rowReaders, rowWriters } from "../../store/records/rows.ts"
import type { HandOver } from "../../store/StoredState.ts"
import { messageOf } from "../../store/storedMessage.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import type { DeadLetters } from "./DeadLetters.ts"
import { DeadLettersService, type OtherNodes } from "./DeadLettersService.ts"
import { type Entry, type Part, start } from "./Entry.ts"
import { markAsSent } from "./resend.ts"
import { exclusively, isDoubtful, type Letter, walk } from "./walk.ts"

interface Rows {
  readonly addressee: Addressee
  readonly rows: ReadonlyArray<StoredDelivery>
}

/** `id` and `number` name the part on its former node. Its age is counted there, because the clocks of two nodes may differ. */
type Moved = Rows & {
  readonly id: string
  readonly number: number
  readonly reason: string
  readonly ageMillis: number
}

const pageSize = 1_024
/** They share their commits. Each has one page in memory. */
const entriesAtOnce = 32

/** The other fields are JSON. The times of the messages are shifted to the clock of the reader. */
const withRows = <Request extends Rows>(now: () => number): Codec<Request> => ({
  write: ({ rows, ...head }) => {
    const to = new RecordWriter(4_096)
    to.data(Buffer.from(JSON.stringify(head)))
    to.float64(now())
    for (const row of rows) writePending({ to, rows: rowWriters }, row)
    return to.written()
  },
  read: (bytes) => {
    const from = new RecordReader(bytes)
    const head = readRoundedJson(Buffer.from(from.largeData()).toString()) as Request
    const [ahead, rows] = [now() - from.float64(), [] as Array<StoredDelivery>]
    while (!from.atEnd) rows.push(readPending(from, ahead, rowReaders))
    return { ...head, rows }
  }
})

type Needs = Parts<"journal" | "scheduler" | "sessions" | "topics">

/** Both kinds of request get their response when the store has the change. */
const committed = ({ journal }: Needs) =>
  new Promise<void>((resolve) => whenCommitted(journal, journal.barrier(), resolve))

const serveResends = (node: Needs, { links, requests }: ClusteredNode): OtherNodes => {
  const { journal, scheduler, sessions } = node
  const resent = requestKind<RedeliveryRequest, ReadonlyArray<Redelivery>>("resend dead letters", {
    request: withRows(() => scheduler.now)
  })
  requests.serve(resent, async (request) => {
    if (journal.failing !== null) return request.rows.map(() => "busy")
    const outcomes = await new Promise<ReadonlyArray<Redelivery>>((resolve) => redeliver(sessions, request, resolve))
    if (!request.isDryRun) await committed(node)
    return outcomes
  })
  return {
    names: () => [...links.peers.keys()],
    redeliver: (peer, request) =>
      Effect.promise(async () => {
        const result = await requests.ask(resent, peer, request, request.isDryRun ? { limitMillis: 2_000 } : {})
        return "response" in result ? result.response : undefined
      })
  }
}

const serveMoves = (node: Needs, { lifecycle, requests }: ClusteredNode, letters: DeadLetters): HandOver => {
  const { journal, scheduler, topics } = node
  const now = () => scheduler.now
  const moved = requestKind<Moved, boolean>("move dead letters", { request: withRows(now), limitMillis: 30_000 })

  /** The last part of each entry that arrives, with its former number. */
  const arriving = new BoundedMap<string, { readonly number: number; readonly part: Part }>(1_000, {
    unshared: "an evicted part only continues in a new one"
  })
  requests.serve(moved, async ({ addressee, ageMillis, id, number, reason, rows }) => {
    if (lifecycle.state !== "member" || !letters.canStore || journal.failing !== null) return false
    const last = arriving.get(id)
    // Requests take different times, which must not change the order of the parts.
    const at = Math.max(now() - ageMillis, last?.part.at ?? 0)
    const part = last?.number === number && !last.part.isRemoved ? last.part : letters.begin(addressee, reason, at)
    arriving.set(id, { number, part })
    for (const row of rows) {
      const message = messageOf(row.stored, topics)
      letters.append(part, { ...row, message, isDoubtful: row.state !== DeliveryState.Queued })
    }
    letters.keepLimits()
    await committed(node)
    return true
  })

  /** If a crash repeats a page, the second copies with QoS 2 are in doubt. */
  const movePage = Effect.fnUntraced(function* (receiver: string, page: ReadonlyArray<Letter>, part: Part) {
    const { at, entry: { addressee, id, reason }, number } = part
    const rows = page.map((one) => ({
      ...one,
      state: isDoubtful(one) ? DeliveryState.AwaitingPubrec : DeliveryState.Queued
    }))
    const unmark = yield* markAsSent(letters, page)
    const request = { addressee, reason, rows, id, number, ageMillis: now() - at }
    const result = yield* Effect.promise(() => requests.ask(moved, receiver, request))
    if ("response" in result && result.response) return void letters.delete(part, page)
    if ("response" in result) unmark(page)
    return yield* refuse(`${receiver} does not take the dead letters`)
  }, Effect.uninterruptible)

  const moveEntry = (entry: Entry, receiver: string) =>
    exclusively(
      entry,
      Effect.suspend(() =>
        walk(letters, entry, {
          after: start,
          until: entry.end,
          pageSize,
          maxMillis: Infinity,
          take: (page, part) => movePage(receiver, page, part)
        })
      )
    ).pipe(Effect.asVoid)

  return {
    held: () => Math.max(letters.messages, letters.parts.size),
    move: Effect.fnUntraced(function* (receivers) {
      letters.dropExpired()
      yield* Effect.forEach([...letters.entries.values()], (entry, index) =>
        Effect.suspend(() => {
          const names = receivers()
          const inTurn = names.map((_, offset) => names[(index + offset) % names.length] ?? "")
          return inTurn.length === 0 ? Effect.void : Effect.firstSuccessOf(inTurn.map((name) => moveEntry(entry, name)))
        }), { concurrency: entriesAtOnce, discard: true })
    })
  }
}

export const layer = Layer.effectDiscard(Effect.gen(function* () {
  const cluster = yield* ownCluster
  const node = yield* parts("extensions", "journal", "scheduler", "sessions", "topics")
  const service = node.extensions.get(DeadLettersService)
  if (service === undefined) return
  service.others = serveResends(node, cluster)
  yield* addHooks({ handOvers: { dead_letters: serveMoves(node, cluster, service.letters) } })
}))
