// Keeps the end of the process's log for the dashboard and `emqttd ctl log show`. cli/logLayer.ts adds each line.
// Invariant: the number of lines and the length of their texts are limited. Info lines never displace a warning.
import type { LogRecord } from "../../metrics/logLines.ts"

interface Line {
  readonly at: number
  readonly level: string
  readonly message: string
  readonly fields: Readonly<Record<string, string>>
}

const linesOfKind = 200
const longestText = 2_000

const cut = (text: string): string => text.length > longestText ? `${text.slice(0, longestText)}…` : text

const isInfo = ({ level }: Line): boolean => level === "info"

/** Returns the last info lines and the last of all other lines, oldest first. */
export const lastOfEachKind = <A extends Line>(lines: ReadonlyArray<A>): Array<A> => {
  const kept = new Set([...Map.groupBy(lines, isInfo).values()].flatMap((same) => same.slice(-linesOfKind)))
  return lines.filter((line) => kept.has(line))
}

export class LogTail {
  private lines: Array<Line> = []

  add({ at, fields, level, message }: LogRecord): void {
    if (level === "debug" || level === "trace") return
    const texts = fields.flatMap(([name, value]) => value === undefined ? [] : [[name, cut(String(value))] as const])
    this.lines.push({ at: Date.parse(at), level, message: cut(message), fields: Object.fromEntries(texts) })
    if (this.lines.length > 3 * linesOfKind) this.lines = this.all
  }

  get all(): Array<Line> {
    return lastOfEachKind(this.lines)
  }
}
