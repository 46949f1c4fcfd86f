// Gives the text of the built-in access rule behind a decision, for events, traces, the log and `emqttd acl test`.
// A look-up costs the same for any number of rules, because clients can cause one with each packet.
import { evictOldest, getOrInsert } from "../../base/std/collections.ts"
import { describeRule } from "./describeRule.ts"

interface Numbered {
  readonly number: number
  readonly table: Parameters<typeof describeRule>[0]
}

/** The number of removed rules whose text is kept, for the events that name them. */
const maxFormer = 1_000

export class RuleTexts {
  /** Both sides of a split give out the same numbers, so a number can have several texts. */
  private readonly present = new Map<number, Array<string>>()
  private readonly former = new Map<number, string>()

  add({ number, table }: Numbered): void {
    getOrInsert(this.present, number, () => []).push(describeRule(table))
  }

  /** Takes a rule that was added before. */
  remove({ number, table }: Numbered): void {
    const [text, texts = []] = [describeRule(table), this.present.get(number)]
    texts.splice(texts.indexOf(text), 1)
    if (texts.length > 0) return
    this.present.delete(number)
    this.former.set(number, text)
    evictOldest(this.former, maxFormer)
  }

  /** Turns "built_in:7" of a decision into the text of the rule. Returns undefined for all other decisions. */
  explain(by: string | undefined): string | undefined {
    const [, digits, rest = ""] = /^built_in:(\d+)(.*)/s.exec(by ?? "") ?? []
    if (digits === undefined) return undefined
    const texts = this.present.get(Number(digits))
    const text = texts === undefined ? this.former.get(Number(digits)) : [...new Set(texts)].join(", or ")
    return text && `${texts === undefined ? "former " : ""}access rule ${digits}: ${text}${rest}`
  }
}
