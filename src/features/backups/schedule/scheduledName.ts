// Writes and parses the file name of a scheduled backup. For release 0.4.0, that name stands in for the manifest.
import type { Manifest } from "../Manifest.ts"

export const nodeInName = (node: string): string => node.replace(/[^\w.@-]/g, "_")

export const scheduledName = ({ made_at, node }: Manifest): string =>
  `${nodeInName(node)}-${new Date(made_at).toISOString().replaceAll(":", "-")}.sqlite`

export const manifestInName = (name: string): Manifest | undefined => {
  const [, node, hour, minute, second] = /^(.+)-(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)\.sqlite$/.exec(name) ?? []
  const made_at = Date.parse(`${hour}:${minute}:${second}`)
  if (node === undefined || Number.isNaN(made_at)) return undefined
  return { node, made_at, had_schedule: true, config_files: [] }
}
