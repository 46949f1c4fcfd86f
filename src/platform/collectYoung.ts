// Collects young garbage on request. Accepting a client creates several times more garbage than lasting data. Without a
// request the collector lets this garbage pile up, and the heap never returns those pages.

type Collect = () => void

const bunCollector = (): Collect | undefined => {
  if (process.versions["bun"] === undefined) return undefined
  const jsc: object | undefined = process.getBuiltinModule("bun:jsc")
  if (jsc === undefined || !("edenGC" in jsc) || typeof jsc.edenGC !== "function") return undefined
  const { edenGC } = jsc
  return () => void edenGC()
}

/** Takes 1 to 5 ms on Bun. Does nothing on other runtimes, which do not offer it. */
export const collectYoung: Collect = bunCollector() ?? (() => {})
