/** The end of the year 9999, in ms since 1970. Lists show times as RFC 3339, which has no later ones. */
export const latestTime = 253_402_300_799_000
