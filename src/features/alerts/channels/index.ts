// Lets other features send their results to a channel.
export type { Notifier } from "./Notifier.ts"
export { NotifierService } from "./NotifierService.ts"
export { RuleResults } from "./RuleResults.ts"
