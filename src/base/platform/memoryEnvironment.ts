// Tunes Bun's allocator and collector for workers. Bun reads these options only from the environment, and other runtimes
// ignore them.

/**
 * Their helper threads need a free core. With more workers than cores, each wake-up only interrupts another worker.
 * `worker` is a number from 1 to `workers`.
 */
export const memoryEnvironment = (worker: number, workers: number, cores: number): Readonly<Record<string, string>> =>
  workers <= cores ? {} : {
    // The allocator returns free pages to the system after 5 s, and not after 100 ms.
    MIMALLOC_PURGE_DELAY: "5000",
    MIMALLOC_PURGE_HOLES_MIN_INTERVAL: "5000",
    BUN_JSC_useConcurrentGC: "0",
    BUN_JSC_numberOfGCMarkers: "1",
    BUN_JSC_useWarmUpMarkedBlocks: "0",
    // Bun would collect each second, and each collection visits all sockets. Growth of the heap still starts one.
    BUN_GC_TIMER_INTERVAL: "30000",
    // A heap may grow by 30 to 60 % until the next collection, and not by 200 %. All heaps grow alike, so with the same
    // limit all workers would collect them at the same time.
    BUN_JSC_heapGrowthMaxIncrease: (0.3 + 0.3 * worker / workers).toFixed(3),
    // With so little room, every second collection would be a full one.
    BUN_JSC_minEdenToOldGenerationRatio: "0.06"
  }
