// The texts of the forms for settings, and of the parts that have such forms. Explanations come from the broker.
import { counted } from "../format/numbers.ts"

export const formTexts = {
  editor: {
    save: "Save",
    default: "Default:",
    useDefault: "Use the default",
    keptSecret: "Stored. Type to replace it.",
    removeSecret: "Remove the secret",
    needsRestart: "needs a restart",
    noChoice: "none",
    oneALine: "one a line",
    commasOrLines: "separate with commas or lines",
    switches: { true: "on", false: "off" },
    more: "More",
    moreSettings: "More settings",
    howMany: (all: number, set: number) => set === 0 ? String(all) : `${set} of ${all} set`,
    addRow: "Add a row",
    removeRow: "Remove",
    allColumns: "All fields, with explanations",
    fixed: (origin: string) => `Set by ${origin}. Change it there, or remove it there to change it here.`,
    fileOnly: "Only the settings file, the environment or a flag can set this.",
    notForViewers: "Only administrators can change settings.",
    wrongName: "A name has only the letters a–z and A–Z, digits, - and _.",
    takenName: "This name is in use.",
    outdated:
      "Nothing was saved, because somebody has changed these settings meanwhile. Check your entries, and save again.",
    leave: { verb: "Discard", title: "Discard your entries?", effect: "They are not saved yet." },
    unknown: "Not in the settings",
    noTable: (path: string) => `The settings have no table [${path}].`,
    change: "This change",
    toml: "TOML",
    command: "Command",
    noChange: "Your change appears here, as lines for a settings file and as a command.",
    hidesSecret: "******** stands for a secret. Put it in before you use these lines.",
    asksForSecret:
      "The command asks for each value that is written as -, so no secret gets into the history of your shell.",
    keepsQueue: "The broker keeps its waiting messages for some days, in case it comes back.",
    effect: "Effect"
  },
  outcome: {
    confirm: { verb: "Save anyway", title: "Save this change?" },
    saved: (revision: number) => `Saved as revision ${revision}`,
    undo: "Undo",
    undone: (undone: string | number, revision: number) =>
      `Revision ${undone} is undone. Saved as revision ${revision}`,
    same: "The settings were like this already",
    noEffect: "interrupts nothing",
    removed: "removed",
    needRestart: (keys: ReadonlyArray<string>) => `needs a restart for ${keys.join(", ")}`,
    states: { applied: "applied", failed: "cannot apply it", pending: "gets it later", ignored: "ignores it" }
  },
  tester: {
    run: "Test",
    running: "Testing…",
    passed: "Passed",
    doubtful: "Not confirmed",
    failed: "Failed",
    outdated: "Changed since",
    invalidForm: "The form has an error. Correct the red field, and test again.",
    steps: new Map([
      ["settings", "Settings"],
      ["name", "Name"],
      ["tcp", "TCP"],
      ["tls", "TLS"],
      ["websocket", "WebSocket"],
      ["connack", "Login"],
      ["suback", "Subscribe"],
      ["publish", "Publish"],
      ["connect", "Connect"],
      ["group", "Group"],
      ["record", "Record"],
      ["send", "Send"],
      ["template", "Template"],
      ["discovery", "Discovery"],
      ["login", "Login"],
      ["role", "Role"],
      ["recheck", "Recheck"]
    ])
  },
  files: {
    title: "Certificates and keys",
    upload: "Upload…",
    tooLarge: (size: string) => `This file has ${size}. An upload may have 7.75 MiB.`,
    passphrase: "Passphrase of the file",
    unlock: "Decrypt",
    isFor: (names: string) => `For ${names}, until`,
    content: "Content",
    contents: {
      certificate: "certificate",
      private_key: "private key",
      public_key: "public key",
      revocation_list: "revocation list",
      schema: "schema"
    },
    ownCa: "the broker's CA, which signs its certificates",
    clientCa: "the broker's CA for client certificates",
    usedBy: "Used by",
    remove: { verb: "Delete", title: "Delete this file?", effect: "You cannot undo this." },
    downloadCa: "Download emqttd-ca.crt"
  },
  listeners: {
    add: "Add listener",
    new: "New listener",
    one: (name: string) => `Listener ${name}`,
    type: "Type",
    limit: "Limit",
    failedOn: (node: string, reason: string) => `On ${node}: ${reason}`,
    remove: { verb: "Remove", title: "Remove this listener?" }
  },
  streams: {
    none: "There is no stream. A stream keeps the messages of its topics, so that you can read them later.",
    add: "Add stream",
    new: "New stream",
    one: (name: string) => `Stream ${name}`,
    messages: "Messages",
    oldest: "Oldest",
    keeps: "Keeps",
    limits: (age: string | undefined, size: string) => age === undefined ? size : `${age}, ${size}`,
    readers: "Readers",
    export: (format: string) => `Export ${format.toUpperCase()}`,
    read: "Read it with any MQTT client",
    remove: {
      verb: "Remove",
      title: "Remove this stream?",
      effect: "It takes no more messages. Those that it has stay until they are too old."
    }
  },
  settings: {
    common: "Common",
    advanced: "These are the common settings. The search and “All” also have the advanced ones.",
    changed: "Changed",
    all: "All",
    category: "Category",
    allCategories: "All categories",
    search: "Search names and explanations",
    origin: "Set by",
    stored: "stored",
    waiting: "after a restart",
    none: "All settings have their defaults. Search for one to change it.",
    locksOut:
      "Until the first certificate from ACME is there, this listener refuses all browsers, so you may lose this page. Afterwards, open it by one of the domains. The way back is emqttd ctl config on the broker's machine.",
    noMatch: "No setting matches."
  },
  changes: {
    title: "Revisions",
    none: "Nobody has changed a setting here yet.",
    revision: (number: number) => `Revision ${number}`,
    number: "Revision",
    by: (author: string) => `by ${author}`,
    byOn: (author: string, node: string) => `by ${author} on ${node}`,
    states: { current: "current", lost: "lost in a split" },
    inForce: "Settings in force",
    nodes: "Settings of each node",
    upToDate: "up to date",
    behind: "behind",
    export: "Export as TOML",
    undo: { verb: "Undo this change", title: "Undo this change?", effect: "Later changes stay." },
    restore: {
      verb: "Restore",
      title: "Restore these settings?",
      effect: "This reverts all later changes, and makes a new revision."
    }
  },
  setUp: {
    title: "Set up",
    users: (count: number) => count === 0 ? "Users let clients log in with a password." : counted(count, "user"),
    noTls: "No listener has TLS.",
    addTls: "Add TLS",
    streams: "A stream keeps the history of topics."
  }
} as const
