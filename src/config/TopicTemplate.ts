// The one parser of placeholders in topics and filters: of mount points, access rules, `[rewrite]` and
// `[auto_subscribe]`. `${username}` and `${clientid}` count anywhere, and `%u` and `%c` are their short forms. Pure.
// A name stays within its level of the topic, so no client can choose the topics of another one.
import { isPlainLevel } from "../mqtt/topicRelations.ts"
import { shortUserName, type TenantKey } from "./tenantNames.ts"

export interface ClientNames {
  readonly clientId: string
  readonly userName: string | undefined
  readonly address: string | undefined
  /** With a tenant, a topic gets the user name within that tenant. */
  readonly tenant?: TenantKey | undefined
}

/** Says why there is no topic. The text follows a colon in the log. */
export interface TopicError {
  readonly error: string
}

const clientId = { field: "clientId", noun: "client id", short: "%c" } as const
const userName = { field: "userName", noun: "user name", short: "%u" } as const
const address = { field: "address", noun: "address", short: undefined } as const

const names = new Map<string, typeof clientId | typeof userName | typeof address>([
  ["${clientid}", clientId],
  ["%c", clientId],
  ["${username}", userName],
  ["%u", userName],
  ["${host}", address]
])

/** Each also matches what only looks like a placeholder, such as `%C` or `${user}`, so that it can be refused. */
const syntaxes = {
  /** Short forms count only as whole levels. */
  levels: /(\$\{[^{}]*\}|(?<=^|\/)%[A-Za-z](?=\/|$))/,
  anywhere: /(\$\{[^{}]*\}|%[cu]|%[A-Za-z](?![A-Za-z0-9]))/,
  /** Like `levels`, with `${host}`, and `$1` to `$9` for the groups of a pattern. */
  rewrite: /(\$\{[^{}]*\}|\$[1-9]|(?<=^|\/)%[A-Za-z](?=\/|$))/
}

/** Returns 0 for `$1`, and NaN for a name. */
const groupOf = (placeholder: string): number => Number(placeholder.slice(1)) - 1

export class TopicTemplate {
  /** Texts and placeholders alternate. */
  readonly parts: ReadonlyArray<string>
  private readonly syntax: keyof typeof syntaxes

  constructor(text: string, syntax: keyof typeof syntaxes) {
    this.parts = text.split(syntaxes[syntax])
    this.syntax = syntax
  }

  /** Says what is wrong with the first placeholder that is neither a name nor one of so many groups. */
  error(groups = 0): string | undefined {
    const isRewrite = this.syntax === "rewrite"
    const isKnown = (part: string) => isRewrite ? names.has(part) || groupOf(part) < groups : names.get(part)?.short
    const unknown = this.parts.find((part, index) => index % 2 === 1 && !isKnown(part))
    if (unknown === undefined) return undefined
    if (groupOf(unknown) >= 0) return `${unknown} is not a group of the pattern, which has ${groups}`
    const host = isRewrite ? ", ${host}" : ""
    return `${unknown} is not a placeholder here; there are \${username} or %u${host}, and \${clientid} or %c`
  }

  has(field: keyof ClientNames): boolean {
    return this.parts.some((part, index) => index % 2 === 1 && names.get(part)?.field === field)
  }

  /** The template with a letter for each placeholder. */
  get example(): string {
    return this.with(() => "x")
  }

  /** The template with `%u` and `%c` for the names. */
  get short(): string {
    return this.with((placeholder) => names.get(placeholder)?.short ?? placeholder)
  }

  fill(client: ClientNames, groups: ReadonlyArray<string> = []): string | TopicError {
    let topic = ""
    for (const [index, part] of this.parts.entries()) {
      const name = names.get(part)
      if (index % 2 === 0) topic += part
      else if (name === undefined) topic += groups[groupOf(part)] ?? ""
      else {
        const given = client[name.field] ?? ""
        const value = name === userName ? shortUserName(given, client.tenant) : given
        if (value === "") return { error: `the client has no ${name.noun}` }
        if (!isPlainLevel(value)) return { error: `the ${name.noun} has /, + or #` }
        if (topic === "" && value.startsWith("$")) return { error: `the ${name.noun} begins with $` }
        topic += value
      }
    }
    return topic
  }

  private with(replace: (placeholder: string) => string): string {
    return this.parts.map((part, index) => index % 2 === 0 ? part : replace(part)).join("")
  }
}

/** For topics in which nothing is replaced. */
export const firstPlaceholder = (topic: string): string | undefined => new TopicTemplate(topic, "levels").parts[1]
