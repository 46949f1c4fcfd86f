// The texts of the alerts, their silences and their channels. Titles, messages and advice come from the broker.
import { counted, numberText } from "../../../dashboard/format/numbers.ts"

export const alertTexts = {
  title: "Alerts",
  state: {
    health: (state: string) => `Health: ${state}`,
    unknown: "unknown",
    offline: "No connection",
    missing: (nodes: number) => `No response from ${counted(nodes, "node")}`,
    alerts: (count: number) => counted(count, "alert")
  },
  active: "Active alerts",
  none: "No alert is active.",
  quiet: (count: number) => `${numberText(count)} informational or silenced`,
  all: "History",
  several: (count: number) => counted(count, "alert"),
  unlisted: (count: number) => `The list has no room for ${counted(count, "further alert")}.`,
  count: (count: number) => `count ${numberText(count)}`,
  affected: (count: number) => `${numberText(count)} affected`,
  losses: (count: number) => `${numberText(count)} losses in all`,
  silenced: "silenced",
  on: "on",
  advice: "What to do:",
  acknowledge: {
    verb: "Acknowledge",
    title: "Acknowledge this loss?",
    effect: "The alert ends, and stays in the history. A further loss begins a new one."
  },
  acknowledgeAll: (count: number) => ({
    verb: "Acknowledge all",
    title: `Acknowledge ${counted(count, "alert")}?`,
    effect: "They end, and stay in the history. A further loss begins a new one."
  }),
  history: {
    title: "History",
    none: "No alert has ended yet.",
    alert: "Alert",
    began: "Began",
    ended: "Ended",
    search: "Search by subject",
    noMatch: "No alert matches.",
    acknowledged: "acknowledged by"
  },
  silences: {
    title: "Silences",
    none: "Nothing is silenced.",
    silence: {
      verb: "Silence",
      title: "Silence these alerts?",
      effect: "No channel gets them, and they leave health ok unless they are critical. They stay in the list."
    },
    add: { verb: "Add silence", title: "Add a silence" },
    scope: "Applies to",
    scopes: {
      both: "this kind for this subject",
      kind: "this kind for all subjects",
      subject: "all kinds for this subject"
    },
    note: "Note",
    remove: { verb: "End", title: "End this silence?", effect: "Its alerts count again." },
    kind: "Kind",
    subject: "Subject",
    everyKind: "all kinds",
    everySubject: "all subjects",
    duration: "Duration",
    minutes: { 60: "1 hour", 480: "8 hours", 1440: "1 day", 10080: "1 week", always: "for good" },
    by: "By"
  },
  channels: {
    title: "Channels",
    nobody: "Nobody will be told about alerts, because there is no channel.",
    addKind: "Add a kind…",
    add: "Add channel",
    new: "New channel",
    one: (name: string) => `Channel ${name}`,
    target: "Target",
    gets: "Gets",
    selection: (severity: string, kinds: ReadonlyArray<string>) =>
      `${severity === "critical" ? severity : `${severity} and above`}${
        kinds.length === 0 ? "" : `: ${kinds.join(", ")}`
      }`,
    lastSent: "Last sent",
    nextAttempt: "Next attempt at",
    remove: { verb: "Remove", title: "Remove this channel?", effect: "It gets no further notifications." },
    test: {
      title: "Test",
      verb: "Send a test",
      hint: "Sends a real notification with the entries of this form. You need not save first."
    }
  },
  heartbeat: {
    title: "Heartbeat",
    off: "There is no heartbeat, so nobody is told if the broker is down.",
    on: (address: string) => `The heartbeat goes to ${address}`
  }
} as const
