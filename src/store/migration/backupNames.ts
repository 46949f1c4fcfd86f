// What the name of its file says about a backup without a manifest, as 0.4.0 and earlier releases wrote them. Pure.

/** A scheduled backup was named after its node and its time. Undefined for any other name. */
export const manifestInName = (name: string) => {
  const [, node, hour, minute, second] = /^(.+)-(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)\.sqlite$/.exec(name) ?? []
  const made_at = Date.parse(`${hour}:${minute}:${second}`)
  if (node === undefined || Number.isNaN(made_at)) return undefined
  return { node, made_at, had_schedule: true, config_files: [] }
}

/** The backup of a cluster had a file for each node, with the name of that node. */
export const nodeOfClusterBackup = (name: string): string | undefined => /^(.+@.+)\.sqlite$/.exec(name)?.[1]
