// How much of the machine password hashes may use, unless `authentication.hashes_at_a_time` gives a number.
// They get every core. The system runs a thread that wakes before those that compute, so connected clients keep their
// service.
import { cpuLimit } from "../../../base/platform/cpuLimit.ts"
import { memoryLimit } from "../../../base/platform/memoryLimit.ts"
import { runtime } from "../../../base/platform/runtimeName.ts"
import type { PasswordHash } from "./PasswordHash.ts"

export interface HashCapacity {
  readonly threads: number
  /** The memory of all hashes that run together. One hash may need more. */
  readonly bytes: number
}

/** Node.js has four threads for hashes, files and DNS together. */
const mostThreads = runtime === "node" ? 3 : 64

/** The share of one worker. */
export const hashCapacity = (workers: number, cores = cpuLimit(), memory = memoryLimit()): HashCapacity => ({
  threads: Math.min(mostThreads, Math.ceil(cores / workers)),
  bytes: memory / workers / 8
})

/** bcrypt needs a thread with a JavaScript heap of its own. */
const bcryptBytes = 16 * 1024 * 1024

const bytesOf = (hash: PasswordHash): number =>
  hash._tag === "Scrypt"
    ? 128 * hash.blockSize * 2 ** hash.logN
    : hash._tag === "Argon2id"
    ? hash.memoryKiB * 1024
    : hash._tag === "Bcrypt"
    ? bcryptBytes
    : 0

/**
 * Returns how many slots a hash takes. One that needs much memory takes several. A short one, such as Mosquitto's, takes
 * a part: its thread would otherwise idle until the next turn of the event loop.
 */
export const weightOf = (hash: PasswordHash, { bytes, threads }: HashCapacity): number =>
  hash._tag === "Pbkdf2" && hash.iterations <= 4_096
    ? 1 / 16
    : Math.min(threads, Math.max(1, Math.ceil(threads * bytesOf(hash) / bytes)))
