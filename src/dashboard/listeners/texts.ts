// The texts of the card of the broker's own CAs.
import type { Ca } from "../../features/certificates/caApi.ts"
import { counted } from "../format/numbers.ts"

export const caTexts = {
  title: "The broker's CAs",
  id: "ID",
  purpose: "Signs",
  purposes: { client: "clients", server: "listeners" },
  of: { client: "CA for clients", server: "CA for listeners" },
  key: "Key",
  tones: { next: "warn", active: "good", retired: "warn", distrusted: "bad" },
  use: ({ connected, listeners, not_replaced }: Ca) =>
    [
      ...listeners,
      ...connected > 0 ? [counted(connected, "connected client")] : [],
      ...not_replaced > 0 ? [counted(not_replaced, "certificate")] : []
    ].join(", "),
  connected: "Connected with an old CA",
  notReplaced: "Certificates of an old CA without a successor in use",
  beforeSwitch: "Next, give each device this file, which has the old and the new CA. Only then switch.",
  beforeDistrust: {
    client: "Next, give each device a new certificate. Then distrust the old CA.",
    server: "Next, wait until each device has connected again. Then distrust the old CA."
  },
  rotate: {
    client: {
      verb: "Rotate",
      title: "Make a new CA for clients?",
      effect: "It signs all new certificates. Listeners accept the old and the new CA."
    },
    server: {
      verb: "Rotate",
      title: "Make a new CA for listeners?",
      effect: "Listeners keep their certificates until you switch."
    }
  },
  switch: {
    verb: "Switch",
    title: "Switch the listeners to the new CA?",
    effect: "A device that lacks the new CA cannot connect any more. You can switch back."
  },
  back: { verb: "Switch back", title: "Switch the listeners back to the old CA?" },
  distrust: {
    verb: "Distrust",
    title: "Distrust the old CA?",
    effect: "The broker deletes its key. You cannot undo this."
  },
  force: "Also if devices still use it",
  leaked: {
    verb: "Replace a leaked CA",
    title: "Replace and distrust this CA at once?",
    effect: "Each of its devices is locked out until it gets new files. You cannot undo this."
  },
  notConfirmed: (node: string, reason: string) => `${node} has not confirmed the change: ${reason}.`
} as const
