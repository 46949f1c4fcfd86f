// Tunes Bun's allocator and collector for workers. Bun reads these options only from the environment, and other runtimes
// ignore them.

/** Their helper threads need a free core. With more workers than cores, each wake-up only interrupts another worker. */
export const memoryEnvironment = (workers: number, cores: number): Readonly<Record<string, string>> =>
  workers <= cores ? {} : {
    // The allocator returns free pages to the system after 5 s, and not after 100 ms.
    MIMALLOC_PURGE_DELAY: "5000",
    MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "5000",
    BUN_JSC_numberOfGCMarkers: "1",
    BUN_JSC_useWarmUpMarkedBlocks: "0"
  }
