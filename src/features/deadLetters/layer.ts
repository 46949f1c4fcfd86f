// Keeps the dead letters of a node. It runs before the sessions are restored, because their rows bring the stored
// letters, and because sessions may end at once.
import { Context, Effect, FiberHandle, Layer } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { shownClient, shownId } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { decide } from "../../manage/feature/Deciders.ts"
import { addHooks } from "../../manage/feature/Extension.ts"
import { observerPlace } from "../../manage/feature/observe.ts"
import { parts } from "../../manage/feature/parts.ts"
import type { Target } from "../../manage/removal/Target.ts"
import { type Parts, selectInSlices } from "../../manage/server/NodeParts.ts"
import { gauge } from "../../metrics/Family.ts"
import { parseSharedFilter } from "../../mqtt/Topic.ts"
import { damageInQueues } from "../../store/StoredState.ts"
import { DeadLetters } from "./DeadLetters.ts"
import { DeadLettersService } from "./DeadLettersService.ts"
import type { Part } from "./Entry.ts"
import { keepSize } from "./keepSize.ts"

const reviewMillis = 3_600_000

const isOfTarget = (target: Target, { at, entry: { addressee: { isGroup, receiver, userName }, tenant } }: Part) =>
  isGroup === true
    ? target.tenants.has(tenant) ||
      target.tenants.covers({ topic: parseSharedFilter(receiver)?.filter ?? "", publisher: "", receivedAt: at })
    : target.hasOwn(receiver, userName, () => at)

/** True if the credential of the receiver was reported as leaked after these letters came. A thief may have subscribed. */
const isLeaked = ({ leaks, scheduler }: Parts<"leaks" | "scheduler">, { at, entry: { addressee, tenant } }: Part) =>
  addressee.isGroup !== true && leaks.leakedNameOf({
      clientId: shownId(addressee.receiver),
      userName: addressee.userName ?? undefined,
      tenant,
      address: undefined,
      listener: "",
      issuer: undefined,
      leakEpoch: scheduler.clock.toSystemTime(at)
    }) !== undefined

const deleteLeaked = (node: Parts<"leaks" | "log" | "scheduler">, letters: DeadLetters): void => {
  const leaked = [...letters.parts].filter((part) => isLeaked(node, part))
  const messages = sumOf(leaked, ({ storedMessages }) => storedMessages)
  if (messages > 0) node.log.info("dead letters of a leaked credential deleted", { messages })
  letters.remove(leaked)
}

const watchSentValues = Effect.fnUntraced(function* ({ node, sent }: DeadLetters) {
  const setObserver = yield* observerPlace
  let filters = ""
  const follow = ({ queue: { latestOnly } }: Settings) => {
    if (filters !== latestOnly.join("\0")) sent.watchedSince = node.scheduler.refresh()
    filters = latestOnly.join("\0")
    setObserver(latestOnly.length > 0 ? sent : null)
  }
  follow(node.currentSettings)
  yield* addHooks({ apply: (settings) => Effect.sync(() => follow(settings)) })
})

export const layer = Layer.effectContext(Effect.gen(function* () {
  const node = yield* parts(
    "budget",
    "counters",
    "currentSettings",
    "engine",
    "journal",
    "leaks",
    "log",
    "reads",
    "scheduler",
    "sessions"
  )
  const { leaks, log, scheduler, sessions } = node
  const letters = new DeadLetters(node)
  yield* decide("deadLetters", letters)
  yield* watchSentValues(letters)

  const [shortening, reviewing] = [yield* FiberHandle.makeRuntime<never>(), yield* FiberHandle.makeRuntime<never>()]
  const shorten = Effect.catch(
    Effect.andThen(Effect.yieldNow, keepSize(letters)),
    ({ message: reason }) => Effect.sync(() => log.info("dead letters: above their limit for now", { reason }))
  )
  letters.onExcess.listen(() => shortening(shorten, { onlyIfMissing: true }))
  leaks.onDeclared.listen(() => deleteLeaked(node, letters))

  let reviewAt = scheduler.now + reviewMillis
  const reviewWithheld = Effect.gen(function* () {
    const found = yield* selectInSlices(node, sessions.all(), ({ lazyOutgoing }) => Boolean(lazyOutgoing?.withheld))
    for (const session of found) session.command({ _tag: "Step", run: () => session.outgoing.reviewWithheld() })
  })
  const keepLimits = () => {
    letters.dropExpired()
    letters.keepLimits()
  }

  yield* addHooks({
    apply: (_, change) => Effect.sync(() => change && keepLimits()),
    afterChecks: () => {
      keepLimits()
      if (scheduler.now < reviewAt || !letters.isKeeping) return
      reviewAt = scheduler.now + reviewMillis
      reviewing(reviewWithheld, { onlyIfMissing: true })
    },
    metrics: () => [
      gauge("dead_letters", "Dead letters that can be sent again.", letters.messages),
      gauge("dead_letters_bytes", "Their estimated size in the store.", letters.bytes)
    ],
    state: {
      dead_letters: {
        restore: Effect.void,
        size: Effect.sync(() => letters.bytes),
        expendable: letters,
        damage: damageInQueues(scheduler, function* () {
          for (const { entry, number } of [...letters.parts, ...letters.emptied]) {
            yield { number, name: shownClient(entry.addressee.receiver) }
          }
        })
      }
    },
    sweep: (sweep) =>
      sweep.each([...letters.parts], (part) => isOfTarget(sweep.target, part), (part) => {
        sweep.count("dead_letters", part.storedMessages)
        if (sweep.deletes) letters.remove([part])
      })
  })
  return Context.make(DeadLettersService, { letters })
}))
