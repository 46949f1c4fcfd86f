// Evaluates access rules for one client: whether a condition is true for it, and which texts replace placeholders.
// The results are cached, because thousands of conditions may be checked for each new topic. The cache is bounded.
import { filterFor } from "./claimTopics.ts"
import { type ClaimValues, claimValues } from "./clientClaims.ts"
import { concerns, type RuleEntry, type Subject, type TopicSpec, type Who } from "./Rule.ts"
import { hasPlainNames, putLevel, substitute } from "./substitute.ts"

const rememberedAtMost = 1_024

export class ClientMatcher {
  readonly hasPlainNames: boolean
  private readonly subject: Subject
  private readonly conditions = new Bounded<Who, boolean>()
  private readonly levels = new Bounded<string, string | null>()
  private readonly filters = new Bounded<TopicSpec, string | null>()
  private claims: Bounded<string, ClaimValues> | undefined = undefined

  constructor(subject: Subject) {
    this.subject = subject
    this.hasPlainNames = hasPlainNames(subject)
  }

  meets({ decision, who }: RuleEntry): boolean {
    return who === undefined || this.meetsCondition(who, !decision.allowed)
  }

  private meetsCondition(who: Who, denies: boolean): boolean {
    return this.conditions.get(who, () => concerns(who, this.subject, denies))
  }

  /** Returns the text of a level with %u or %c. Null means that no topic can have this level for the client. */
  level(template: string): string | null {
    return this.levels.get(template, () => putLevel(template, this.subject))
  }

  claim(name: string): ClaimValues {
    return (this.claims ??= new Bounded()).get(name, () => claimValues(this.subject.claims, name))
  }

  /**
   * Returns a filter with the client's names and claims in place of the placeholders. Null means that the rule has no
   * such topic for the client. `asked` is the requested topic or filter.
   */
  filter(topic: TopicSpec, allows: boolean, asked: string): string | null {
    if (topic.levels !== undefined) return filterFor(topic, this, asked, allows)
    return this.filters.get(topic, () => substitute(topic, this.subject, allows))
  }
}

/** A cache that is cleared when it is full. */
class Bounded<K, V extends boolean | string | ClaimValues | null> {
  private known: Map<K, V> | undefined = undefined

  get(key: K, find: () => V): V {
    const known = this.known?.get(key)
    if (known !== undefined) return known
    const found = find()
    if (this.known === undefined || this.known.size >= rememberedAtMost) this.known = new Map()
    this.known.set(key, found)
    return found
  }
}
