import type { Session } from "../../src/broker/session/Session.ts"

/** The topic filters of the session, without those that the access rules withhold. */
export const allowedFilters = (session: Session | undefined): ReadonlyArray<string> | undefined =>
  session?.subscriptions?.topicFilters().filter((one) => session.lazyOutgoing?.acl?.rights.denials.has(one) !== true)
