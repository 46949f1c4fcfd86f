// Makes one list of the CAs that several nodes report. Each node knows only its own listeners and connections.
import { sumOf } from "../../base/std/collections.ts"

interface Used {
  readonly id: string
  readonly listeners: ReadonlyArray<string>
  readonly connected: number
}

export const joinCas = <A extends Used>(all: ReadonlyArray<{ readonly cas: ReadonlyArray<A> }>): ReadonlyArray<A> =>
  [...Map.groupBy(all.flatMap(({ cas }) => cas), ({ id }) => id).values()].map((same) => ({
    ...same[0] as A,
    listeners: [...new Set(same.flatMap(({ listeners }) => listeners))],
    connected: sumOf(same, ({ connected }) => connected)
  }))
