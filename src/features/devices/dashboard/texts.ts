// The texts of the list of devices, of one device, and of its removal.
import { counted, numberText } from "../../../dashboard/format/numbers.ts"
import type { DeviceRow } from "../api.ts"

export const nameOf = (row: DeviceRow): string => row.display_name || row.reported_name || row.client_id

export const tagsIn = (text: string): ReadonlyArray<string> =>
  text.split(",").map((tag) => tag.trim()).filter((tag) => tag !== "")

export const selectionTexts = {
  tag: (devices: number) => ({ verb: "Tag", title: `Tag ${counted(devices, "device")}` }),
  addTags: "Add tags",
  removeTags: "Remove tags",
  commas: "separated by commas",
  noTag: "Enter a tag to add or to remove.",
  watch: "Watch",
  silence: (devices: number) => ({
    verb: "Silence",
    title: `Silence ${counted(devices, "device")}?`,
    effect: "They are in maintenance, and no channel hears that they are missing. You can end a silence under Alerts."
  }),
  remove: (devices: number) => ({ verb: "Remove", title: `Remove ${counted(devices, "device")}?` }),
  noPlan: "It stays, because its dry run has failed.",
  result: (done: number, all: number) => ({
    verb: "Close",
    cancelVerb: false as const,
    title: `Done for ${numberText(done)} of ${counted(all, "device")}`,
    ...done < all && { effect: "The others stay selected, so you can try again." }
  })
} as const

export const removalTexts = {
  ask: { verb: "Remove", title: "Remove this device?" },
  partly: { verb: "Close", cancelVerb: false, title: "The device is removed, but something stays" },
  retained: "Delete its retained messages",
  ban: "Ban it",
  revoke: (name: string) => `Revoke ${name} anyway`,
  nothing: "The broker has nothing of this device.",
  notShown: "Wait until the dialog shows what will go.",
  missing: ({ node, reason }: { readonly node: string; readonly reason: string }) =>
    `${node} has not responded: ${reason}. Repeat the removal when it is back.`,
  done: "The device is removed."
} as const

export const deviceTexts = {
  list: "List",
  search: "Search by name, client id, tag, user or address",
  states: {
    online: "Online",
    silent: "Silent",
    offline: "Offline",
    refused: "Refused",
    flapping: "Flapping",
    maintenance: "Maintenance",
    never_connected: "Never connected"
  },
  anyState: "All",
  watches: "Watches",
  uncounted: (nodes: ReadonlyArray<string>) => `These counts leave out the devices of ${nodes.join(", ")}.`,
  cameOnce: (ids: number) => `${counted(ids, "client id")} came only once.`,
  onlyOnce: "These client ids came only once.",
  unfold: "Show them",
  fold: "Show the other devices",
  via: "via",
  gateway: "Gateway",
  connectsAs: "Connects as",
  sharesLogin: "several clients share its login",
  sharedLogin: (ids: ReadonlyArray<string>) =>
    `Several clients share this login: ${ids.join(", ")}. Give each its own login.`,
  advice: "What to do:",
  alerts: "Active alerts",
  silenced: "silenced",
  device: "Device",
  name: "Display name",
  tag: "Tag",
  tags: "Tags",
  tagsField: "Tags, separated by commas",
  note: "Note",
  count: (devices: number) => counted(devices, "device"),
  export: "Export CSV",
  none: "No device has logged in yet. Clients without an id of their own are under Connections.",
  noMatch: "No device matches.",
  lastSeen: "Last seen",
  justNow: "just now",
  firstSeen: "First seen",
  lastMessage: "Last message",
  orLater: " or later",
  lastTopic: "Last topic",
  lastConnect: "Last connect",
  newcomers: "Refused before their first login",
  refusedAt: "Last refusal",
  open: "Edit",
  edit: { verb: "Save", title: "Edit this device" },
  credentials: "Credentials",
  noCredentials: (name: string) => `The broker has no user and no certificate with the name ${name}.`,
  user: (name: string) => `User ${name}`,
  certificate: (name: string, serial: string) => `Certificate ${name}, …${serial.slice(-8)}`,
  valid: "valid",
  disabled: "disabled",
  bound: (clientId: string) => `only for ${clientId}`,
  revoked: "revoked",
  expired: "expired"
} as const

export const trafficTexts = {
  title: "Traffic",
  search: "Search by client id",
  period: "Period (UTC)",
  months: "Months",
  days: "Days",
  bytes: "Bytes",
  bytesIn: "Bytes in",
  bytesOut: "Bytes out",
  messagesIn: "Messages in",
  messagesOut: "Messages out",
  others: "(others)",
  none: "There was no traffic."
} as const
