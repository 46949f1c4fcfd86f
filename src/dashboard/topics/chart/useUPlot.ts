// Loads uPlot when the first chart opens, so that the other views do without it.
import { useEffect, useState } from "preact/hooks"
import type uPlot from "uplot"
import { messageOf } from "../../state/api.ts"
import type { Answer } from "../../state/live.ts"

export type UPlot = typeof uPlot

export const useUPlot = (): Answer<UPlot> => {
  const [answer, setAnswer] = useState<Answer<UPlot>>({})
  useEffect(() => {
    import(new URL("dashboard/uplot.js", location.href).href).then(
      (module: { readonly default: UPlot }) => setAnswer({ value: module.default }),
      (error: unknown) => setAnswer({ error: messageOf(error) })
    )
  }, [])
  return answer
}
