// Asks the runtime for a full garbage collection, without blocking the event loop, after much memory was freed at once.
// Otherwise the collector waits until the heap has doubled, and the process keeps memory that nothing uses.

const bunCollector = (): (() => void) | undefined => {
  const bun: unknown = Reflect.get(globalThis, "Bun")
  if (typeof bun !== "object" || bun === null || !("gc" in bun) || typeof bun.gc !== "function") return undefined
  const { gc } = bun
  return () => void gc(false)
}

/** Does nothing on Deno: V8 counts the memory of buffers and collects in time. */
export const collectGarbage: () => void = bunCollector() ?? (() => {})
