// Loads a large component when it is first shown, so that the first view does without its code.
import type { FunctionComponent } from "preact"
import { useEffect, useState } from "preact/hooks"
import { LazySlot } from "../state/Slot.tsx"
import { texts } from "../texts.ts"
import { Alert } from "./notices.tsx"

export const onDemand = <Props extends object>(
  load: () => Promise<FunctionComponent<Props>>,
  ...slots: ReadonlyArray<LazySlot<unknown>>
): FunctionComponent<Props> => {
  let Loaded: FunctionComponent<Props> | undefined
  return (props) => {
    const [state, setState] = useState<"loading" | "loaded" | "failed">(Loaded ? "loaded" : "loading")
    useEffect(() => {
      // An earlier instance may have set `Loaded` since this one rendered, and this one must still render again.
      if (state === "loaded") return
      Promise.all([load(), ...slots.map((slot) => slot.load())]).then(([component]) => {
        Loaded = component
        setState("loaded")
      }, () => setState("failed"))
    }, [])
    if (Loaded !== undefined) return <Loaded {...props} />
    return state === "failed" ? <Alert of={texts.page.notLoaded} /> : <div aria-busy="true" />
  }
}
