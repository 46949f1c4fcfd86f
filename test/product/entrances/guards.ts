// The columns of the table of entrances. Each guard gets a broker on which only this guard is strict.
import { join } from "node:path"
import { adminCall } from "../../support/adminCall.ts"
import type { Attempt } from "./Entrance.ts"
import type { Setup, Site } from "./Site.ts"

export interface Guard extends Setup {
  /** The head of its column in docs/reference/security.md. */
  readonly name: string
  /** Turns a harmless attempt into one that the guard must stop. */
  readonly offence: (harmless: Attempt, site: Site) => Attempt
  /** Takes the topics of the messages that passed. Without it, the guard holds if a message is missing. */
  readonly holds?: (passed: ReadonlyArray<string>) => boolean
  readonly afterwards?: (site: Site) => Promise<void>
}

export const mountpoint = "mounted/"

/** It lets those messages pass that the broker offers to readers. */
const guardPlugin = `export default { api: 1, topics: ["unwanted/#"], hooks: {
  onMessage: (message) => message.text().startsWith("text") ? { refuse: "no" } : undefined,
  onSubscribe: ({ topicFilter }) => topicFilter.startsWith("unwanted/") ? { refuse: "no" } : undefined
} }`

const banned: Array<{ readonly kind: string; readonly value: string }> = []

export const guards: ReadonlyArray<Guard> = [
  {
    name: "access rules",
    files: { "acl.config": `{deny, all, pubsub, ["denied/#"]}.\n{allow, all}.\n` },
    change: (settings, directory) => ({
      ...settings,
      authorization: {
        ...settings.authorization,
        sources: [{ type: "acl_config", path: join(directory, "acl.config") }]
      }
    }),
    offence: (attempt) => ({ ...attempt, topic: `denied/${attempt.topic}` })
  },
  {
    name: "plugins",
    // The plugins get a message in the order of their names, so this one comes after "maker".
    files: { "warden.js": guardPlugin },
    offence: (attempt) => ({ ...attempt, topic: `unwanted/${attempt.topic}` })
  },
  {
    name: "bans",
    offence: (attempt, { at }) => ({
      ...attempt,
      ready: async (clientId) => {
        banned.push({ kind: "client_id", value: clientId }, { kind: "user_name", value: "ann" })
        for (const ban of banned) {
          await adminCall(at, "POST", "/api/v1/bans/", { ...ban, reason: "", milliseconds: null })
        }
      }
    }),
    afterwards: async ({ at }) => {
      for (const ban of banned.splice(0)) await adminCall(at, "DELETE", `/api/v1/bans/?${new URLSearchParams(ban)}`)
    }
  },
  {
    name: "size",
    change: (settings) => ({
      ...settings,
      connection: { ...settings.connection, maxPacketSize: 8_192 },
      http: { ...settings.http, maxHeader: 8_192 }
    }),
    offence: (attempt) => ({ ...attempt, text: attempt.text.padEnd(10_000, "x") })
  },
  {
    name: "depth",
    change: (settings) => ({ ...settings, connection: { ...settings.connection, maxTopicLevels: 8 } }),
    offence: (attempt) => ({ ...attempt, topic: attempt.topic + "/level".repeat(8) })
  },
  {
    name: "rate",
    change: (settings) => ({
      ...settings,
      limits: { ...settings.limits, messageRate: 1, messageBurst: 2, whenExceeded: "refuse" },
      http: { ...settings.http, maxPublishRate: 1 }
    }),
    offence: (attempt) => ({ ...attempt, times: 20 })
  },
  {
    name: "mount point",
    change: (settings) => ({
      ...settings,
      listeners: settings.listeners.map((one) => one.name === "tcp" ? { ...one, mountpoint } : one)
    }),
    offence: (same) => same,
    holds: (passed) => passed.length > 0 && passed.every((topic) => topic.startsWith(mountpoint))
  }
]
