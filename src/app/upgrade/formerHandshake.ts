// The parts of the handshake that concern nodes of 0.5.0 and of the releases before it. Pure.
import { type Identity, Refusal } from "../../cluster/links/handshake.ts"
import type { Objection } from "../../cluster/links/Link.ts"

/**
 * The further fields of a standing. 0.5.0 refuses a node that does not list a feature which the cluster uses. A node
 * sends its standing before it knows its peer, so every peer gets them.
 */
export const formerStanding = {
  capabilities: [
    "tombstone horizon",
    "alternative names",
    "binding rules",
    "byte rate quotas",
    "claim rules",
    "declared leaks",
    "large uploads",
    "limited sources",
    "no local logins",
    "removal of users",
    "restricted users",
    "rotated CAs",
    "tenants",
    "verified senders"
  ]
}

/** 0.3.0 and 0.4.0 speak version 2 as well, but with frames that this release does not know. Both nodes log the text. */
export const unsupportedRelease = ({ name, program }: Identity): Objection | undefined =>
  /^0\.[0-4]\./.test(program)
    ? {
      code: Refusal.Foreign,
      detail: `${name} runs ${program}, and a rolling upgrade needs 0.5.0. ` +
        "Upgrade all nodes to 0.5.0 first, or stop all nodes and start them with the new release"
    }
    : undefined
