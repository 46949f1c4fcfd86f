// Combines the load, the concerns and the log lines of several nodes. Plain functions without I/O.
import { lastOfEachKind } from "../LogTail.ts"
import { type Attention, concernKinds, type CurrentLoad, type Load, type LoadHistory } from "../overviewApi.ts"
import type { LogLines } from "../supportApi.ts"
import { type All, sum } from "../../manage/combining.ts"

const mostRows = 200

const eachFigure = <A>(of: (name: keyof Load) => A): Record<keyof Load, A> => ({
  clients: of("clients"),
  in_per_second: of("in_per_second"),
  out_per_second: of("out_per_second"),
  dropped_per_second: of("dropped_per_second")
})

export const combinedLoad = (all: All<CurrentLoad>): CurrentLoad => ({
  ...eachFigure((name) => sum(all.map((load) => load[name]))),
  connects: sum(all.map(({ connects }) => connects))
})

/** The lists are aligned at their last values and then added up. So the clocks of the nodes need not agree. */
export const combinedHistory = (all: All<LoadHistory>): LoadHistory => {
  const length = Math.max(...all.map(({ clients }) => clients.length))
  return {
    ...all[0],
    ...eachFigure((name) => Array.from({ length }, (_, at) => sum(all.map((one) => one[name].at(at - length) ?? 0))))
  }
}

/** If several nodes report the same subject, the first report counts. */
export const combinedAttention = (all: All<Attention>): Attention => {
  const reports = Map.groupBy(all.flatMap(({ concerns }) => concerns), ({ kind, subject }) => `${kind} ${subject}`)
  return {
    concerns: [...reports.values()].flatMap((same) => same.slice(0, 1))
      .sort((one, other) => concernKinds.indexOf(one.kind) - concernKinds.indexOf(other.kind)).slice(0, mostRows)
  }
}

export const combinedLog = (all: All<LogLines>): LogLines => ({
  lines: lastOfEachKind(all.flatMap(({ lines }) => lines).sort((one, other) => one.at - other.at))
})
