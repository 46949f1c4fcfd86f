// How an extension gets into the list of observers (metrics/Observers.ts). Its observer leaves when its scope ends.
import { Effect } from "effect"
import type { Observer } from "../../metrics/Observers.ts"
import { parts } from "./parts.ts"

/** Replaces the former observer. An extension that is idle or switched off passes null, so that events cost nothing. */
export type SetObserver = (observer: Observer | null) => void

/** A place in the list, for an observer that comes and goes. It is empty at first. */
export const observerPlace = Effect.gen(function* () {
  const { observers } = yield* parts("observers")
  const place = { isOpen: true }
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      place.isOpen = false
      observers.set(place, null)
    })
  )
  const set: SetObserver = (observer) => observers.set(place, place.isOpen ? observer : null)
  return set
})

export const observe = (observer: Observer) => Effect.map(observerPlace, (set) => set(observer))
