// Writes the text with which `emqttd init` ends: what it has made, who gets in, and what is left to do. Pure.
import * as path from "node:path"
import type { Settings } from "../../config/Settings.ts"
import { aligned, plain, timeText } from "../../terminal/render.ts"

export interface Outcome {
  readonly file: string
  readonly isNewFile: boolean
  readonly settings: Settings
  readonly user: string
  readonly certificate:
    | { readonly hosts: ReadonlyArray<string>; readonly expiresAt: number; readonly caFile: string }
    | undefined
  readonly consequences: ReadonlyArray<string>
  /** The keys that could not be stored, because their location `origin` sets them. `value` is in TOML. */
  readonly blocked: ReadonlyArray<{ readonly key: string; readonly origin: string; readonly value: string }>
  /** The flags that the start needs, such as "--data". */
  readonly startFlags: ReadonlyArray<string>
}

const certificateRows = ({ certificate }: Outcome): ReadonlyArray<ReadonlyArray<string>> =>
  certificate === undefined ? [["certificate", "none was made"]] : [
    ["certificate", `for ${certificate.hosts.join(", ")}; valid until ${timeText(certificate.expiresAt).slice(0, 10)}`],
    ["CA", `${certificate.caFile} (give this file to the clients)`]
  ]

export const reportOf = (outcome: Outcome): string => {
  const { blocked, consequences, file, isNewFile, settings: { listeners, node }, startFlags, user } = outcome
  const ports = listeners.filter(({ enabled }) => enabled).map(({ name, port }) => `${name} on ${port}`)
  const lines = [
    "",
    ...aligned([
      ["settings", isNewFile ? file : `${file} (it existed, and stays as it is)`],
      ["data", path.resolve(node.dataDir)],
      ["user", user],
      ...certificateRows(outcome),
      ["listeners", ports.join(", ")]
    ]),
    "",
    ...consequences,
    ...blocked.map(({ key, origin, value }) => `To do: ${origin} sets ${key}. Give it the value ${value} there.`),
    "",
    "Start the broker with: emqttd",
    ...startFlags.length === 0 ? [] : [`Give it the same ${startFlags.join(" and ")} as this command.`]
  ]
  return lines.map(plain).join("\n")
}
