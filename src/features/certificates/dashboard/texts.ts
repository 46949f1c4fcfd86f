// The texts of the broker's own CAs, of their certificates, and of ACME.
import type { KeyType } from "../../../config/sections/acme.ts"
import { counted } from "../../../dashboard/format/numbers.ts"
import type { Ca } from "../caApi.ts"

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

export const newCertificateTexts = {
  keyType: "Key type",
  keyTypes: { ecdsa: "ECDSA", rsa: "RSA, for older devices" } satisfies Record<KeyType, string>,
  hosts: "Host names",
  create: "Create a certificate",
  createHint:
    "The names and addresses that clients connect to. The broker's own CA signs the certificate. Or upload yours below.",
  trust: "Clients have to trust the broker's CA."
} as const

export const acmeTexts = {
  source: "Get a certificate",
  sources: { own: "Create one, or upload yours", acme: "Get it from Let's Encrypt (ACME)" },
  hint:
    "The domains must lead to the broker, and the CA must reach port 80, unless you use DNS-01. Until the first certificate is there, this listener refuses all clients. All listeners with ACME share these settings.",
  noDomain: "Name at least one domain.",
  servers: { letsencrypt: "Let's Encrypt", staging: "Let's Encrypt staging, which no client trusts", "": "Another" },
  url: "URL of the directory",
  otherTerms: "Your CA publishes its terms.",
  more: "More settings of ACME",
  works: "ACME",
  needsAttention: "ACME needs attention"
} as const

export const clientCertificateTexts = {
  title: "Client certificates",
  none: "With a certificate, a device needs no password.",
  issue: { verb: "Issue certificate", title: "Issue a client certificate" },
  days: { 90: "in 90 days", 365: "in 1 year", 1825: "in 5 years", 3650: "in 10 years" },
  once: "Download both files now. The broker does not keep the key.",
  download: (file: string) => `Download ${file}`,
  noListener: "No listener has TLS yet. Add one above, and then let it require these certificates.",
  requires: (listener: string, isRequired: boolean, isOwn: boolean) =>
    `The listener ${listener} ${
      !isRequired
        ? "lets clients without a certificate in"
        : `requires ${isOwn ? "these certificates" : "those of another CA"}`
    }.`,
  require: {
    verb: "Require these certificates",
    title: "Let only clients with these certificates use this listener?",
    effect: "The name in the certificate becomes the user name, and the client needs no password."
  },
  connect: "A client connects like this:",
  serial: "Serial number",
  valid: "valid",
  expired: "expired",
  revoked: "revoked",
  revoke: {
    verb: "Revoke",
    title: "Revoke this certificate?",
    effect: "The broker refuses its client from now on. You cannot undo this."
  },
  notEnforced: (node: string, reason: string) => `${node} may still accept the certificate: ${reason}.`
} as const
