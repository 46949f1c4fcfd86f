// Makes the file name of a scheduled backup.
import type { Manifest } from "../Manifest.ts"

export const nodeInName = (node: string): string => node.replace(/[^\w.@-]/g, "_")

export const scheduledName = ({ made_at, node }: Manifest): string =>
  `${nodeInName(node)}-${new Date(made_at).toISOString().replaceAll(":", "-")}.sqlite`
