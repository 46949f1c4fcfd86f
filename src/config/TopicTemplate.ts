// A topic or a filter of the settings with placeholders, for `[rewrite]` and `[auto_subscribe]`. Pure.
// A name stays within its level of the topic, so no client can choose the topics of another one.

export interface ClientNames {
  readonly clientId: string
  readonly userName: string | undefined
  readonly address: string | undefined
}

/** Says why there is no topic. The text follows a colon in the log. */
export interface TopicError {
  readonly error: string
}

const clientId = { field: "clientId", noun: "client id" } as const
const userName = { field: "userName", noun: "user name" } as const
const address = { field: "address", noun: "address" } as const

/** `%c` and `%u` count only as whole levels, as in access rules. */
const names = new Map<string, typeof clientId | typeof userName | typeof address>([
  ["${clientid}", clientId],
  ["%c", clientId],
  ["${username}", userName],
  ["%u", userName],
  ["${host}", address]
])

const placeholders = /(\$\{[^}]*\}|\$[1-9]|(?<=^|\/)%[cu](?=\/|$))/

/** Returns 0 for `$1`, and NaN for a name. */
const groupOf = (placeholder: string): number => Number(placeholder.slice(1)) - 1

export class TopicTemplate {
  /** Texts and placeholders alternate. */
  private readonly parts: ReadonlyArray<string>

  constructor(text: string) {
    this.parts = text.split(placeholders)
  }

  /** Returns the first placeholder that is neither a name nor one of so many groups. */
  unknownPlaceholder(groups: number): string | undefined {
    return this.parts.find((part, index) => index % 2 === 1 && !names.has(part) && !(groupOf(part) < groups))
  }

  /** The template with a letter for each placeholder. */
  get example(): string {
    return this.parts.map((part, index) => index % 2 === 0 ? part : "x").join("")
  }

  fill(client: ClientNames, groups: ReadonlyArray<string> = []): string | TopicError {
    let topic = ""
    for (const [index, part] of this.parts.entries()) {
      const name = names.get(part)
      if (index % 2 === 0) topic += part
      else if (name === undefined) topic += groups[groupOf(part)] ?? ""
      else {
        const value = client[name.field] ?? ""
        if (value === "") return { error: `the client has no ${name.noun}` }
        if (/[/+#\0]/.test(value)) return { error: `the ${name.noun} has /, + or #` }
        if (topic === "" && value.startsWith("$")) return { error: `the ${name.noun} begins with $` }
        topic += value
      }
    }
    return topic
  }
}
