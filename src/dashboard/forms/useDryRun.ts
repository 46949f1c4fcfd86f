// Sends a dry run, which is a request that changes nothing, whenever the user pauses in typing (debouncing).
import { useEffect, useState } from "preact/hooks"
import { RequestRefused, send } from "../state/api.ts"

export interface DryRun<A> {
  readonly value?: A
  readonly error?: unknown
  /** True if the response is for earlier entries. */
  readonly isStale: boolean
}

const pauseMillis = 350
/** A request that has not reached the broker, as during a restart, is sent again after this time. */
const retryMillis = 2_000

/** Without a body there is no request. With `repeatMillis` the request is repeated while the page is visible. */
export const useDryRun = <A>(
  method: string,
  path: string,
  body: object | undefined,
  repeatMillis?: number
): DryRun<A> => {
  const asked = JSON.stringify(body)
  const [last, setLast] = useState<{ readonly asked?: string; readonly value?: A; readonly error?: unknown }>({})
  useEffect(() => {
    if (body === undefined) return
    let isWanted = true
    const run = async () => {
      let nextMillis = repeatMillis
      if (!document.hidden || repeatMillis === undefined) {
        const result = await send<A>(method, path, body).then((value) => ({ value }), (error: unknown) => ({ error }))
        if (!isWanted) return
        setLast({ asked, ...result })
        if ("error" in result && !(result.error instanceof RequestRefused)) nextMillis = retryMillis
      }
      if (nextMillis !== undefined) timer = setTimeout(run, nextMillis)
    }
    let timer = setTimeout(run, pauseMillis)
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [asked])
  return body === undefined ? { isStale: false } : { ...last, isStale: last.asked !== asked }
}
