// The texts of the list of devices, of one device, and of its removal.
import { counted } from "../../../dashboard/format/numbers.ts"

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
  states: { online: "Online", silent: "Silent", offline: "Offline", refused: "Refused" },
  anyState: "All states",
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
  lastTopic: "Last topic",
  lastConnect: "Last connect",
  refusedAt: "Last refusal",
  silent: "it is connected, but a watch misses its messages",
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
