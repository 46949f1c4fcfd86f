// `[node]`: the name of this node, its data directory and its resources.
import type { Fields } from "../table.ts"
import { decimal, duration, filePath, integer, text } from "../settingCodecs.ts"

export interface NodeSettings {
  /** `name@host`, unique in a cluster, 3 to 255 characters. */
  readonly name: string
  /**
   * The directory of all stored data. Created if it is missing. If it is not writable, the broker exits with code 74.
   */
  readonly dataDir: string
  /** How long a stopping broker waits for clients and the store, 0 s to 10 min. After that the process ends anyway. */
  readonly shutdownTimeoutMillis: number
  /** Time between the signal to stop and the end of the listeners, 0 s to 10 min. /readyz fails meanwhile. */
  readonly shutdownDelayMillis: number
  /** The process is killed if its event loop hangs for this time, 1 s to 1 h. Infinity = never. */
  readonly watchdogMillis: number
  /**
   * A share (0 to 1) of the memory that the process may use: the container's limit or the machine's memory. 0 = off.
   * Above it new connections get 0x89 Server busy (3.x: 3) until enough memory is free again.
   */
  readonly memoryHighWatermark: number
  /**
   * Number of processes that share the same ports, 1 to 256. Each is a node of one cluster. A change needs a restart.
   */
  readonly workers: number
  /** The number of a worker process, from 1 on; 0 if this is not a worker. The parent sets it, never the user. */
  readonly worker: number
}

const SECOND = 1_000

export const nodeDefaults: NodeSettings = {
  name: "emqttd@127.0.0.1",
  dataDir: "./data",
  shutdownTimeoutMillis: 10 * SECOND,
  shutdownDelayMillis: 0,
  watchdogMillis: 60 * SECOND,
  memoryHighWatermark: 0.8,
  workers: 1,
  worker: 0
}

export const node: Fields<NodeSettings> = {
  name: [
    "name",
    text(
      `a name like "emqttd@10.0.0.1", at most 255 characters`,
      (value) => value.length <= 255 && /^[\w.-]+@[\w.:-]+$/.test(value)
    )
  ],
  dataDir: ["data_dir", filePath("the path of a directory", true)],
  shutdownTimeoutMillis: ["shutdown_timeout", duration({ minimum: "0s", maximum: "10m" })],
  shutdownDelayMillis: ["shutdown_delay", duration({ minimum: "0s", maximum: "10m" })],
  watchdogMillis: ["watchdog", duration({ minimum: "1s", maximum: "1h", never: true })],
  memoryHighWatermark: ["memory_high_watermark", decimal(0, 1)],
  workers: ["workers", integer(1, 256)],
  worker: ["worker", integer(0, 256)]
}
