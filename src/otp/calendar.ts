// Tells a system clock that is set from one that is not, as on a board that boots without a clock.

const builtAt = Date.UTC(2026, 11, 1)

/** False for a system time before the build date. */
export const isCalendarSet = (systemTime: number): boolean => systemTime >= builtAt
