// Updates the time of a file beside the data while the store accepts no changes. After a crash, this time tells the
// next start how long the broker ran. Its clients count as connected until then. The time of a file can be changed even
// on a full disk. If that fails, only the time of the last commit is known. The file is updated only while the store
// fails, and errors here have no effect.
import { Clock, Effect } from "effect"
import * as fs from "node:fs/promises"
import * as path from "node:path"
import { createDataFile } from "../base/platform/dataFiles.ts"
import type { Journal } from "./Journal.ts"

const markMillis = 10_000

const fileIn = (dataDirectory: string): string => path.join(dataDirectory, "store.alive")

/** Creates the file early, while there is space. Returns ms since 1970, or 0 if the time is unknown. */
export const aliveAt = (dataDirectory: string): Effect.Effect<number> =>
  Effect.tryPromise(async () => {
    const file = fileIn(dataDirectory)
    if (createDataFile(file)) await fs.lutimes(file, 0, 0)
    const found = await fs.lstat(file)
    return found.isFile() ? found.mtimeMs : 0
  }).pipe(Effect.orElseSucceed(() => 0))

/** Never ends. `pause` waits until the store may be failing. */
export const markingAlive = (
  dataDirectory: string,
  journal: Journal,
  pause: Effect.Effect<void>
): Effect.Effect<never> => {
  const mark = Effect.flatMap(
    Clock.currentTimeMillis,
    // `lutimes` does not follow a symbolic link that another user may have put here.
    (now) => Effect.ignore(Effect.tryPromise(() => fs.lutimes(fileIn(dataDirectory), now / 1000, now / 1000)))
  )
  const failing = Effect.suspend(() =>
    journal.failing === null ? pause : Effect.andThen(mark, Effect.sleep(markMillis))
  )
  return Effect.forever(failing)
}
