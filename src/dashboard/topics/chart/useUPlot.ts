// Loads uPlot when the first chart opens, so that the other views do without it.
import { useEffect, useState } from "preact/hooks"
import type uPlot from "uplot"
import { messageOf } from "../../state/api.ts"
import type { Fetched } from "../../state/live.ts"

export type UPlot = typeof uPlot

export const useUPlot = (): Fetched<UPlot> => {
  const [response, setResponse] = useState<Fetched<UPlot>>({})
  useEffect(() => {
    import(new URL("dashboard/uplot.js", location.href).href).then(
      (module: { readonly default: UPlot }) => setResponse({ value: module.default }),
      (error: unknown) => setResponse({ error: messageOf(error) })
    )
  }, [])
  return response
}
