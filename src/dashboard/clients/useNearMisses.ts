// Asks the broker which of a client's topic filters match no known topic, although a similar filter would.
import { useEffect, useState } from "preact/hooks"
import type { NearMiss } from "../../manage/topicTree/api.ts"
import { ask, withQuery } from "../state/api.ts"

const maxFilters = 50
/** The broker suggests nothing for a longer filter. */
const longestFilter = 1_024
const pauseMillis = 10_000

/** Returns the suggestions by filter. The requests wait for each other, so many filters make no burst. */
export const useNearMisses = (all: ReadonlyArray<string>): ReadonlyMap<string, string | undefined> => {
  const filters = all.filter(({ length }) => length <= longestFilter).slice(0, maxFilters)
  const [found, setFound] = useState(new Map<string, string | undefined>())
  useEffect(() => {
    let isWanted = true
    let timer: number | undefined
    const check = async () => {
      const fresh = new Map<string, string | undefined>()
      for (const filter of document.hidden ? [] : filters) {
        // The page shows an outage already, and the next round asks again.
        const miss = await ask<NearMiss>(withQuery("topics/near-miss", { filter })).catch(() => undefined)
        if (!isWanted) return
        // A missing node may know a topic that matches.
        if (!miss?.missing?.length) fresh.set(filter, miss?.suggestion ?? undefined)
      }
      setFound(fresh)
      timer = window.setTimeout(check, pauseMillis)
    }
    void check()
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [filters.join("\0")])
  return found
}
