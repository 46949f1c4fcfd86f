// Asks the broker which of a client's topic filters match no known topic, although a similar filter would.
import { useEffect, useState } from "preact/hooks"
import type { NearMiss } from "../../manage/topicTree/api.ts"
import { ask, messageOf, withQuery } from "../state/api.ts"
import { subscriptionTexts } from "./texts.ts"

const maxFilters = 50
/** The broker suggests nothing for a longer filter. */
const longestFilter = 1_024
const pauseMillis = 10_000

interface NearMisses {
  /** By topic filter. */
  readonly suggestions: ReadonlyMap<string, string>
  /** Why a filter could not be checked. */
  readonly error?: string | undefined
}

/** The requests wait for each other, so many filters make no burst. */
export const useNearMisses = (all: ReadonlyArray<string>): NearMisses => {
  const filters = all.filter(({ length }) => length <= longestFilter).slice(0, maxFilters)
  const [found, setFound] = useState<NearMisses>({ suggestions: new Map() })
  useEffect(() => {
    let isWanted = true
    let timer: number | undefined
    const check = async () => {
      const suggestions = new Map<string, string>()
      let error: string | undefined
      for (const filter of document.hidden ? [] : filters) {
        try {
          const { missing = [], suggestion } = await ask<NearMiss>(withQuery("topics/near-miss", { filter }))
          // A missing node may know a topic that matches.
          if (missing.length > 0) error ??= subscriptionTexts.missing(missing.map(({ node }) => node))
          else if (typeof suggestion === "string") suggestions.set(filter, suggestion)
        } catch (thrown) {
          error ??= messageOf(thrown)
        }
        if (!isWanted) return
      }
      setFound({ suggestions, error })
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
