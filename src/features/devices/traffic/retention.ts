// The periods of traffic that a node keeps, including the present ones. The dashboard offers the same.
export const keptDays = 40
export const keptMonths = 13
