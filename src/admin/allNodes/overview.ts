// Combines the load, the concerns and the log lines of several nodes. Plain functions without I/O.
import { lastOfEachKind } from "../LogTail.ts"
import type { LogLines } from "../supportApi.ts"
import type { All } from "../../manage/combining.ts"

export const combinedLog = (all: All<LogLines>): LogLines => ({
  lines: lastOfEachKind(all.flatMap(({ lines }) => lines).sort((one, other) => one.at - other.at))
})
