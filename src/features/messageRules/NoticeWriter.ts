// Brings the results of a message rule with `notify` to the notifier, which groups, throttles and retries them.
// Invariant: while the channel fails, no result leaves the rule's queue.
import { Result } from "effect"
import { truncated } from "../../base/std/text.ts"
import { type Notifier, RuleResults } from "../alerts/channels/index.ts"
import { templateFields } from "./Envelope.ts"
import type { Fitted, Formats } from "./Formats.ts"
import type { Taken } from "./RuleReaders.ts"
import type { RuleTally } from "./RunningRule.ts"
import type { MessageRuleSettings } from "./settings/messageRules.ts"
import { jsonOf } from "./sql/Value.ts"
import { filledText, parseTemplate, type Template } from "./template.ts"

interface NoticeParts {
  readonly notifier: Notifier
  readonly settings: MessageRuleSettings
  readonly template: Template
  readonly formats: Formats
  readonly tally: RuleTally
  /** The reader hands on this many results at a time. */
  readonly window: number
}

const longestText = 1_000

export class NoticeWriter {
  private readonly parts: NoticeParts
  private readonly results: RuleResults

  /** `former` is the writer of this rule from before a reload. It has stopped. */
  constructor(parts: NoticeParts, former: NoticeWriter | undefined) {
    const { name, notify } = parts.settings
    this.parts = parts
    this.results = former?.parts.settings.notify === notify ? former.results : new RuleResults(name)
    this.results.maxHeld = Math.ceil(parts.window / 2)
    parts.notifier.resultsFor(notify).add(this.results)
    parts.notifier.wake()
  }

  /** Why the results wait longer than the throttle demands. */
  get error(): string | undefined {
    const { notifier, settings: { notify } } = this.parts
    const error = notifier.list().find(({ name }) => name === notify)?.error
    if (error === null) return undefined
    return error === undefined ? `there is no table [channels.${notify}]` : `the channel ${notify} fails: ${error}`
  }

  push(taken: ReadonlyArray<Taken>): void {
    const { formats, notifier, tally } = this.parts
    const { dueAt } = this.results
    for (const { done: forget, result } of taken) {
      const whole = this.textOf(formats.fit(result))
      const text = truncated(whole.toWellFormed(), longestText)
      const done = () => {
        tally.written++
        forget("acknowledged")
      }
      this.results.add({ id: result.id, source: `${result.clientId}\0${result.topic}`, text, done }, notifier.clock())
    }
    if (this.results.dueAt !== dueAt) notifier.wake()
  }

  /** A result that fits no template is shown with all its fields. */
  private textOf({ former, lacks, result }: Fitted): string {
    const fields = templateFields(result)
    const { template } = former?.settings ?? this.parts.settings
    if (template === "" || lacks !== undefined) return jsonOf(fields)
    const parsed = former === undefined ? undefined : Result.getOrUndefined(parseTemplate(template))
    return filledText(parsed ?? this.parts.template, fields)
  }

  stop(): void {
    this.parts.notifier.resultsFor(this.parts.settings.notify).delete(this.results)
  }
}
