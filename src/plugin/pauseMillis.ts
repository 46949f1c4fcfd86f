/** The time until a plugin is tried again. It doubles with each pause in a row, from a second to a minute. */
export const pauseMillis = (pausesBefore: number): number => Math.min(60_000, 1_000 * 2 ** pausesBefore)
