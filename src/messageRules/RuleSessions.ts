// Makes the sessions of message rules on this node, and keeps a list of them. Every node has this, even one without
// rules: its store or another node may bring such a session, and a reload may bring its rule later.
import type { Sessions } from "../session/Sessions.ts"
import { type ResultsOf, RuleSession } from "./RuleSession.ts"

export class RuleSessions {
  /** The message rules set this when they are loaded. */
  resultsOf: ResultsOf = () => []
  private readonly sessions: Sessions
  private readonly made = new Map<string, RuleSession>()

  /** Call this before sessions are restored. */
  constructor(sessions: Sessions) {
    this.sessions = sessions
    sessions.services.pendingEnds.rules = () => this.all().map((session) => (done) => session.awaitEvents(done))
    sessions.makers.set("rule", (clientId, services, registry) => {
      const session = new RuleSession(clientId, services, registry, (own, message) => this.resultsOf(own, message))
      this.made.set(clientId, session)
      return session
    })
  }

  /** Also returns undefined while the session moves to another node. */
  get(clientId: string): RuleSession | undefined {
    const session = this.sessions.get(clientId)
    return session instanceof RuleSession ? session : undefined
  }

  all(): ReadonlyArray<RuleSession> {
    for (const [clientId, { isFinished }] of this.made) if (isFinished) this.made.delete(clientId)
    return [...this.made.keys()].flatMap((clientId) => this.get(clientId) ?? [])
  }
}
