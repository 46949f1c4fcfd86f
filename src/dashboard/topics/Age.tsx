// Shows how long ago a message came. The title has its time.
import { timeText } from "../format/numbers.ts"
import { Shared, useShared } from "../state/Shared.ts"

const units = [["day", 86_400_000], ["hour", 3_600_000], ["minute", 60_000]] as const
const relative = new Intl.RelativeTimeFormat("en", { style: "short" })

/** A silent topic causes no response that would show its age again. */
const ticks = new Shared(0)
setInterval(() => ticks.set(ticks.value + 1), 20_000)

/** Below a minute it shows `recent`. */
export const Age = ({ at, recent = "" }: { readonly at: number; readonly recent?: string }) => {
  useShared(ticks)
  const age = Date.now() - at
  const [unit, millis] = units.find(([, size]) => age >= size) ?? []
  const text = unit === undefined ? recent : relative.format(-Math.floor(age / millis), unit)
  return <span title={timeText(at)}>{text}</span>
}
