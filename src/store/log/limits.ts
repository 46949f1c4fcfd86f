// The sizes by which the LogStore works. Tests make them tiny, so that short histories reach every case.

export interface LogLimits {
  /** A checkpoint begins when the log takes this much memory. */
  readonly tailBytes: number
  /** The least work of one checkpoint step. */
  readonly stepBytes: number
  /** A chunk is closed when it has this many bytes. */
  readonly chunkBytes: number
  /** A smaller chunk is rewritten with new deliveries. So slow traffic does not make a row for each message. */
  readonly smallChunkBytes: number
  /** A record of this size goes into its table without the log, if the engine can do that. */
  readonly directBytes: number
}

export const defaultLimits: LogLimits = {
  tailBytes: 32 * 1024 * 1024,
  stepBytes: 1024 * 1024,
  chunkBytes: 32 * 1024,
  smallChunkBytes: 1024,
  directBytes: 16 * 1024
}
