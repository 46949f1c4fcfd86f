// The texts of the forms for settings, and of the parts that have such forms. Explanations come from the broker.
import type { KeyType } from "../../config/sections/acme.ts"
import { counted } from "../format/numbers.ts"

const keepsQueue = "The broker keeps its waiting messages for some days, in case it comes back."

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
      revocation_list: "revocation list"
    },
    ownCa: "the broker's CA, which signs its certificates",
    clientCa: "the broker's CA for client certificates",
    keyType: "Key type",
    keyTypes: { ecdsa: "ECDSA", rsa: "RSA, for older devices" } satisfies Record<KeyType, string>,
    usedBy: "Used by",
    remove: { verb: "Delete", title: "Delete this file?", effect: "You cannot undo this." },
    hosts: "Host names",
    create: "Create a certificate",
    createHint:
      "The names and addresses that clients connect to. The broker's own CA signs the certificate. Or upload yours below.",
    trust: "Clients have to trust the broker's CA.",
    downloadCa: "Download emqttd-ca.crt"
  },
  acme: {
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
    needsAttention: "ACME needs attention",
    locksOut:
      "Until the first certificate from ACME is there, this listener refuses all browsers, so you may lose this page. Afterwards, open it by one of the domains. The way back is emqttd ctl config on the broker's machine."
  },
  clientCertificates: {
    title: "Client certificates",
    none: "With a certificate, a device needs no password.",
    issue: { verb: "Issue certificate", title: "Issue a client certificate" },
    days: { 90: "in 90 days", 365: "in 1 year", 1825: "in 5 years", 3650: "in 10 years" },
    once: "Download both files now. The broker does not keep the key.",
    download: (file: string) => `Download ${file}`,
    require: (listener: string | null) =>
      listener === null
        ? "Add a listener named tls. To let only clients with such a certificate use it, run once:"
        : `To let only clients with such a certificate use the listener ${listener}, run once:`,
    connect: "Then a client connects like this:",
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
  },
  listeners: {
    add: "Add listener",
    new: "New listener",
    one: (name: string) => `Listener ${name}`,
    type: "Type",
    limit: "Limit",
    remove: { verb: "Remove", title: "Remove this listener?" }
  },
  bridges: {
    none: "There is no bridge. A bridge carries messages between this broker and another one.",
    add: "Add bridge",
    addKafka: "Add Kafka source",
    type: "Type",
    types: { bridges: "Bridge to an MQTT broker", kafka_sources: "Kafka source" },
    new: "New bridge",
    one: (name: string) => `Bridge ${name}`,
    out: "Out/s",
    in: "In/s",
    test: {
      title: "Connection test",
      hint: "Connects to the remote broker with your entries, step by step. It saves and publishes nothing."
    },
    start: { verb: "Start", title: "Start this bridge?" },
    stop: { verb: "Stop", title: "Stop this bridge?", effect: "Its messages wait until you start it again." },
    remove: { verb: "Remove", title: "Remove this bridge?", effect: keepsQueue }
  },
  messageRules: {
    title: "Message rules",
    none: "There is no message rule. A message rule writes messages into a database, a file or a web service.",
    add: "Add message rule",
    new: "New message rule",
    one: (name: string) => `Message rule ${name}`,
    sink: "Sink",
    republish: "another topic",
    notifies: (channel: string) => `the channel ${channel}`,
    matched: "Matched",
    written: "Written",
    refused: "Refused",
    retry: (count: number) => ({ verb: "Retry", title: `Try ${counted(count, "refused result")} again?` }),
    remove: { verb: "Remove", title: "Remove this message rule?", effect: keepsQueue },
    lastError: (time: string, reason: string) => `Last error, ${time}: ${reason}`,
    oldest: (span: string) => `oldest ${span}`,
    nextAttempt: (span: string) => `The broker tries again within ${span}.`,
    target: "Write results to",
    targets: {
      sink: (name: string) => `the sink ${name}`,
      channel: (name: string) => `a notification to ${name}`,
      newSink: "a new sink",
      topic: "another topic"
    },
    table: "Table",
    propose: "Propose a table",
    tableHint: "The columns and their types follow from recent messages. Create the table, unless it exists.",
    guessed: (columns: ReadonlyArray<string>) => `No message has a value for ${columns.join(", ")}, so check the type.`,
    splits: "A column for each JSON field",
    create: "Create the table",
    created: (table: string) => `The table ${table} is created.`,
    useTemplate: "Use the template for this table",
    location: (line: number, column: number, message: string) => `Line ${line}, column ${column}: ${message}`
  },
  results: {
    title: "Results for recent messages",
    invalid: "The results appear when the message rule has no error.",
    none: (filters: ReadonlyArray<string>) =>
      filters.length === 0 ? "This message rule reads no topic." : `Waiting for a message on ${filters.join(", ")}.`,
    noResult: "no result",
    shortened: (results: number) => `shortened, ${counted(results, "result")} in all`,
    sources: { given: "your message", stream: "from a stream", latest: "latest", retained: "retained" },
    own: "Try a message of your own",
    payload: "Payload"
  },
  sinks: {
    title: "Sinks",
    none: "There is no sink. A sink is a database, a file or a web service to which message rules write.",
    add: "Add sink",
    new: "New sink",
    name: "Name of the sink",
    more: "More settings of the sink",
    one: (name: string) => `Sink ${name}`,
    target: "Target",
    test: { title: "Sink test", hint: "Connects to the target with your entries. It saves and writes nothing." },
    remove: { verb: "Remove", title: "Remove this sink?" }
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
    changed: "Changed",
    all: "All",
    category: "Category",
    allCategories: "All categories",
    search: "Search names and explanations",
    origin: "Set by",
    stored: "stored",
    waiting: "after a restart",
    none: "All settings have their defaults. Search for one to change it.",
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
    restore: { verb: "Restore", title: "Restore these settings?", effect: "This makes a new revision." }
  },
  setUp: {
    title: "Set up",
    users: (count: number) => count === 0 ? "Users let clients log in with a password." : counted(count, "user"),
    noTls: "No listener has TLS.",
    addTls: "Add TLS",
    bridges: "A bridge carries messages to and from another broker.",
    rules: "A message rule writes messages into a database.",
    streams: "A stream keeps the history of topics."
  }
} as const
