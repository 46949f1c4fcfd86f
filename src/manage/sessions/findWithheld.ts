// Finds the subscribers and shared groups from which the access rules withhold messages. A denial is a finding while
// messages wait, and while it silences a subscription whose client is connected or has missed a message. A wide
// subscription that has only lost some topics is none, because operators keep a topic from "#" in this way.
import type { Work } from "../../base/otp/inSlices.ts"
import { counted, truncated } from "../../base/std/text.ts"
import { countWithheld } from "../../broker/session/access/countWithheld.ts"
import type { ReadAuthorizer } from "../../broker/session/access/ReadAuthorizer.ts"
import { subscriptionWithheld as kind } from "../../broker/session/alerts.ts"
import type { Session } from "../../broker/session/Session.ts"
import { clientKeyOf, shownClient } from "../../config/sessionIds.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import type { Parts } from "../server/NodeParts.ts"

/** One wrong rule may silence a whole fleet. The last finding counts the other subscribers. */
const namedAtMost = 20
const longestFilter = 200

const sentencesOf = (session: Session, { rights: { denials } }: ReadAuthorizer): ReadonlyArray<string> => {
  const waiting = countWithheld(session)
  const noted = [...denials].filter(([, { dropped, verdict: { _tag } }]) =>
    _tag !== "Unchecked" &&
    (waiting > 0 || (_tag !== "Overlaps" && (session.connected || dropped > 0)))
  )
  const sentences: Array<string> = []
  for (const [topicFilter, { verdict: { _tag, by } }] of noted.slice(0, 1)) {
    const what = _tag === "Overlaps" ? "some topics of the subscription" : "the subscription"
    const others = noted.length > 1 ? ` and ${counted(noted.length - 1, "other subscription")}` : ""
    sentences.push(`The broker withholds ${what} to ${truncated(topicFilter, longestFilter)} (${by})${others}.`)
  }
  if (waiting > 0) sentences.push(`The broker keeps ${counted(waiting, "message")} until the client may read them.`)
  return sentences
}

export function* findWithheld({ services, sessions }: Parts<"services" | "sessions">): Work<Iterable<Finding>> {
  const findings: Array<Finding> = []
  let others = 0
  const add = (finding: Omit<Finding, "kind">) =>
    findings.length < namedAtMost ? findings.push({ kind, ...finding }) : others++
  // The iterator also returns sessions that begin during the scan, so it might never end.
  let left = sessions.size
  for (const session of sessions.all()) {
    if (left-- === 0) break
    const acl = session.lazyOutgoing?.acl ?? null
    yield acl === null ? 1 : 1 + acl.rights.denials.size + (session.connected ? 0 : session.outgoing.queue.size)
    const message = acl === null || session.isFinished ? "" : sentencesOf(session, acl).join(" ")
    if (message === "") continue
    const clientId = clientKeyOf(session.clientId)
    add(session.isOfClient ? { subject: shownClient(clientId), clientId, message } : { subject: clientId, message })
  }
  for (const { key, withheld } of services.groups.values()) {
    if (withheld === 0) continue
    add({ subject: key, message: `The group keeps ${counted(withheld, "message")} that no member may read.` })
  }
  if (others === 0) return findings
  const message = `The broker withholds messages from ${counted(others, "other subscriber")}. ` +
    "`emqttd ctl subscriptions list` marks their subscriptions."
  return [...findings, { kind, subject: "other subscribers", message, count: others }]
}
