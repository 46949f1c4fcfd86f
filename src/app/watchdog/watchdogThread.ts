// The thread of the watchdog. If the event loop stops beating, it writes one log line and kills the process.
// It counts its own checks and reads no clock. So a pause of the whole process, such as a snapshot of its
// machine, is not a hang.
import { workerData } from "node:worker_threads"
import { runningTaskIn } from "../../base/otp/RunningTask.ts"
import { killThisProcess } from "../../base/platform/firstProcess.ts"
import { isJournal, withPriority } from "../../base/platform/journalStream.ts"
import { formatJson, formatLogfmt } from "../../metrics/logLines.ts"
import type { Watch } from "./startWatchdog.ts"

const { beats, checkMillis, isJson, isOver, limit, limitMillis, runningTask }: Watch = workerData

const report = (): void => {
  const line = (isJson ? formatJson : formatLogfmt)({
    at: new Date().toISOString(),
    level: "fatal",
    message: "the event loop hangs, the watchdog ends the process",
    fields: [["actor", runningTaskIn(runningTask) ?? "none"], ["seconds", limitMillis / 1000], ["limit", limit]]
  })
  // The hang may come from a log that nobody reads. So the process is killed even if this write never finishes.
  setTimeout(killThisProcess, 2_000)
  process.getBuiltinModule("node:fs").write(
    2,
    `${isJournal(2) ? withPriority("fatal", line) : line}\n`,
    killThisProcess
  )
}

let lastBeat = 0
let silentMillis = 0
// A blocking wait, because each round of an event loop would also wake the runtime's collector and allocator.
while (silentMillis < limitMillis && Atomics.wait(isOver, 0, 0, checkMillis) === "timed-out") {
  const beat = Atomics.load(beats, 0)
  silentMillis = beat === lastBeat ? silentMillis + checkMillis : 0
  lastBeat = beat
}
if (silentMillis >= limitMillis) report()
