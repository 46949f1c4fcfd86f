// Tells a system clock that is set from one that is not, as on a board that boots without a clock.

/** A build defines it (scripts/release/buildDate.ts). */
declare const EMQTTD_BUILD_DATE: number | undefined

/** No correct clock shows an earlier time. In ms since 1970. The constant serves runs from source. */
export const buildDate = Math.max(Date.UTC(2025, 0, 1), typeof EMQTTD_BUILD_DATE === "number" ? EMQTTD_BUILD_DATE : 0)

/** False for a system time before the build date. */
export const isCalendarSet = (systemTime: number): boolean => systemTime >= buildDate
