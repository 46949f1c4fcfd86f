// The source "dynamic_security" of access rules: decides by the roles of a client, as Mosquitto's plugin does. It has
// separate rules for subscribing and for receiving, so a subscription may be granted while some of its messages are
// held back. A subscription that could bring a message which the client may not receive is marked as `filtered`.
import { hasWildcard } from "../../mqtt/Topic.ts"
import { covers, matchesName, overlaps } from "../../mqtt/topicRelations.ts"
import type { Decision, Subject } from "../rules/Rule.ts"
import { substitute } from "../rules/substitute.ts"
import type { Acl, AclType, DynamicSecurity, Role } from "./parseDynamicSecurity.ts"

export class RoleSource {
  readonly file: string
  readonly security: DynamicSecurity
  /**
   * False if another source follows. It then decides about unknown users, and about a PUBLISH that no access rule
   * allows.
   */
  readonly isLast: boolean

  constructor(file: string, security: DynamicSecurity, isLast: boolean) {
    this.file = file
    this.security = security
    this.isLast = isLast
  }

  for(subject: Subject): RoleRules {
    return new RoleRules(this, subject)
  }
}

/** Mosquitto takes commands under this prefix, and its default access does not cover them. */
const control = "$CONTROL"

export class RoleRules {
  readonly conditional = false
  private readonly source: RoleSource
  private readonly subject: Subject
  /** Undefined for a user who is not in the file. */
  private readonly roles: ReadonlyArray<Role> | undefined

  constructor(source: RoleSource, subject: Subject) {
    const { anonymousRoles, clients } = source.security
    this.source = source
    this.subject = subject
    this.roles = subject.userName === undefined ? anonymousRoles : clients.get(subject.userName)?.roles
  }

  get file(): string {
    return this.source.file
  }

  /** Returns undefined if the next source decides. */
  publish(topic: string): Decision | undefined {
    if (this.roles === undefined) return this.passOn("the user is not in the file")
    // Such a command may contain a password, and would reach subscribers as an ordinary message.
    if (topic.startsWith(`${control}/`)) return this.decision(false, `emqttd takes no commands under ${control}`)
    for (const role of this.roles) {
      const acl = this.first(role, "publishClientSend", (own) => matchesName(own, topic))
      if (acl !== undefined) return this.byRole(role, acl)
    }
    return this.source.security.defaults.send ? this.byDefault(true) : this.passOn("no rule grants it")
  }

  /**
   * `written` is the filter as the client wrote it, and `filter` is its part after a prefix such as `$share/group/`.
   * Without `checksMessages`, a subscription is denied unless the client may receive all of its messages.
   */
  subscribe(written: string, filter: string, checksMessages: boolean): Decision | undefined {
    if (this.roles === undefined) return this.passOn("the user is not in the file")
    // Mosquitto authorizes "$share/…" with its prefix. It does not know the other prefixes.
    const decision = this.maySubscribe(this.roles, written.startsWith("$share/") ? written : filter)
    if (!decision.allowed || this.receivesAll(filter)) return decision
    return checksMessages
      ? { ...this.decision(true, "each message is checked"), filtered: true }
      : this.decision(false, "the client may not receive all messages of this filter")
  }

  /** Says whether the client may receive every topic that the filter matches. A topic name is a filter too. */
  receivesAll(filter: string): boolean {
    if (this.roles === undefined) return false
    const isDecisive = (own: string, allow: boolean) => allow ? covers(own, filter) : overlaps(own, filter)
    for (const role of this.roles) {
      const acl = this.first(role, "publishClientReceive", isDecisive)
      if (acl !== undefined) return acl.allow
    }
    return this.source.security.defaults.receive && !filter.startsWith(control)
  }

  private maySubscribe(roles: ReadonlyArray<Role>, filter: string): Decision {
    const { defaults, version } = this.source.security
    // The added level lets a wildcard cover a first level with "$".
    const isCovered = (own: string) => covers(own, filter) || (version === "2.0" && covers(`-/${own}`, `-/${filter}`))
    for (const role of roles) {
      if (!role.allowsWildcards && hasWildcard(filter)) {
        return this.decision(false, `role ${role.name} allows no wildcards`)
      }
      const acl = role.acls.get("subscribeLiteral")?.find(({ topic }) => topic === filter) ??
        this.first(role, "subscribePattern", isCovered)
      if (acl !== undefined) return this.byRole(role, acl)
    }
    return this.byDefault(defaults.subscribe && !filter.startsWith(control))
  }

  /** `applies` gets the topic of each access rule, with the names of the client in place of %u and %c. */
  private first(role: Role, type: AclType, applies: (own: string, allow: boolean) => boolean): Acl | undefined {
    return role.acls.get(type)?.find(({ allow, topic }) => {
      const own = topic.includes("%")
        ? substitute({ filter: topic, exact: false, placeholders: "levels" }, this.subject, allow)
        : topic
      return own !== null && applies(own, allow)
    })
  }

  private passOn(why: string): Decision | undefined {
    return this.source.isLast ? this.decision(false, why) : undefined
  }

  private byRole({ name }: Role, { allow, topic }: Acl): Decision {
    return this.decision(allow, `role ${name}, topic ${topic}`)
  }

  private byDefault(allowed: boolean): Decision {
    return this.decision(allowed, "defaultACLAccess")
  }

  private decision(allowed: boolean, why: string): Decision {
    const { file } = this
    return { allowed, file, line: 0, by: `${file}: ${why}` }
  }
}
