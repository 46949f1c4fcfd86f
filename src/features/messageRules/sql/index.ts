// Lets other features read the SQL of message rules.
export { eventOf, isAlarmSource, isEventSource } from "../sources.ts"
export { parseRule } from "./parseRule.ts"
export type { Expression, Statement } from "./Syntax.ts"
export { type Token, tokensOf } from "./tokens.ts"
