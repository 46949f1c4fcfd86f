// Asks Bun's collector for work that it would do too late. V8 collects in time while a process is busy.

const jsc = typeof Bun === "undefined" ? undefined : process.getBuiltinModule("bun:jsc") as typeof import("bun:jsc")

/**
 * Starts a full collection without blocking the event loop, after much memory was freed at once. Otherwise the
 * collector waits until the heap has doubled, and the process keeps memory that nothing uses.
 */
export const collectGarbage = (): void => void (jsc !== undefined && Bun.gc(false))

/** Blocks the event loop until all garbage is freed. */
export const collectAll = (): void => void (jsc !== undefined && Bun.gc(true))

/** The size of this thread's heap with its buffers. It is 0 on V8. */
export const heapBytes = (): number => jsc?.heapSize() ?? 0

let collectOnV8: (() => void) | undefined

/** Like `collectAll`, but on all runtimes. V8 keeps old garbage for as long as its heap does not grow. */
export const forceCollection = (): void => {
  if (jsc !== undefined) return collectAll()
  if (collectOnV8 === undefined) {
    // The flag gives the function `gc` to new contexts.
    const { setFlagsFromString } = process.getBuiltinModule("node:v8")
    setFlagsFromString("--expose-gc")
    collectOnV8 = process.getBuiltinModule("node:vm").runInNewContext("globalThis.gc") ?? (() => {})
  }
  collectOnV8?.()
}

/**
 * Collects young garbage in 1 to 5 ms. Accepting a client creates several times more garbage than lasting data. The
 * collector would let it pile up, and the heap never returns those pages.
 */
export const collectYoung = (): void => void jsc?.edenGC()
