// Lets other features read the SQL of message rules.
export { MessageColumns } from "../MessageColumns.ts"
export { eventOf, isAlarmSource, isEventSource } from "../sources.ts"
export { parseCondition } from "./parseCondition.ts"
export { parseRule } from "./parseRule.ts"
export { JsonMemo, Scope } from "./Scope.ts"
export type { Expression, Statement } from "./Syntax.ts"
export { type Token, tokensOf } from "./tokens.ts"
