// The loads by their names in the variable LOADS.
import { delayed } from "./delayed.ts"
import { foreign } from "./foreign.ts"
import { groups } from "./groups.ts"
import { habits } from "./habits.ts"
import { joins } from "./joins.ts"
import { settings } from "./settings.ts"
import { skew } from "./skew.ts"
import { sparse } from "./sparse.ts"
import { streams } from "./streams.ts"

export const loads = { skew, settings, foreign, joins, groups, delayed, sparse, habits, streams }
