// The topics under which the broker tells one reader about its stream. No client can publish under `$SYS`.

const prefix = "$SYS/streams/"

export const noticeTopic = (stream: string, event: string): string => `${prefix}${stream}/${event}`

/** A notice has nothing that the access rules protect, and goes only to the reader that it concerns. */
export const isNotice = (topic: string): boolean => topic.startsWith(prefix)
