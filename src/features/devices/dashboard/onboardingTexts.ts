// The texts of the dialogs that add devices.
import { counted } from "../../../dashboard/format/numbers.ts"

export const onboardingTexts = {
  import: {
    verb: "Check file",
    title: "Import devices",
    effect: "The columns are name, password, client_id, tags, topics, display_name and note. Only name is needed."
  },
  columnsOfTenant: "The columns are name, password, client_id, tags, display_name and note. Only name is needed.",
  open: "Import CSV",
  file: "CSV file",
  existing: "Users that exist",
  choices: { "": "are errors", skip: "are skipped", update: "are updated" },
  certificates: "Issue a client certificate for each device",
  changeColumns: "Change columns",
  mapping: { verb: "Check again", title: "Choose the meaning of each column" },
  meanings: {
    name: "login name",
    password: "password",
    client_id: "the only client id",
    tags: "tags",
    topics: "topics",
    display_name: "display name",
    note: "note",
    generated: "password is generated",
    ignore: "ignored"
  },
  unchanged: "unchanged",
  changes: (columns: ReadonlyArray<string>) => `changes: ${columns.join(", ")}`,
  results: { add: "add", update: "update", skip: "skip", error: "error" },
  line: "Line",
  result: "Result",
  details: "Details",
  summary: (added: number, updated: number, skipped: number) =>
    `${added} to add, ${updated} to update, ${skipped} to skip.`,
  wrong: (errors: number) => ({
    verb: "Choose another file",
    title: "The file cannot be imported",
    effect: `${errors === 0 ? "" : `It has ${counted(errors, "error")}. `}Nothing has changed.`
  }),
  confirm: { verb: "Import", title: "Import these devices?" },
  confirmWithPasswords: { verb: "Download passwords and import", title: "Import these devices?" },
  progress: "Progress",
  existsHint: "Choose the file again, and say whether users that exist are skipped or updated.",
  stopped: (done: number, all: number) => ({
    verb: "Try again",
    cancelVerb: "Close",
    title: "The import has stopped",
    effect: `It has imported ${done} of ${counted(all, "device")}.`
  }),
  certificatesMissing: (missing: number) => `The broker has yet to issue ${counted(missing, "certificate")}.`,
  later: (file: string) => `To continue later, import ${file}, and update the users that exist.`,
  done: (devices: number) => ({
    verb: "Continue",
    cancelVerb: false as const,
    title: `Imported ${counted(devices, "device")}`
  }),
  keepFiles: "Keep the downloaded files. The broker cannot show passwords or keys again.",
  download: (file: string) => `Download ${file} again`,
  add: { verb: "Add a device", title: "Add a device" },
  password: "Password",
  generated: "generated if empty",
  clientId: "Only this client id",
  any: "any",
  tags: "Tags",
  topics: "Topics",
  allTopics: "all; or such as sensors/%u/#, commands/%u",
  connect: {
    verb: "Continue",
    cancelVerb: false,
    title: "Connect this device",
    effect: "Copy the password now. The broker keeps only a hash."
  },
  noListener: "The settings need a running TCP or TLS listener. This is the password:",
  listener: "Listener",
  host: "Host",
  onlyLocal:
    "Only the broker's own machine reaches this address. For other devices, change the host or add a listener.",
  needsCa: "The device has to trust this CA, and the certificate has to name the host.",
  publicCa: "ESPHome also needs the root certificate of the public CA, as certificate_authority.",
  onlyEsp32:
    "certificate_authority works only on an ESP32. Give an ESP8266 a listener without TLS in a trusted network.",
  tasmotaShortcut: `Tasmota takes 0, 1 and " as commands. Choose another name, client ID or password for this device.`,
  tasmotaTopics:
    "The topics have to allow those of the firmware, such as tele/%u/#, stat/%u/# and cmnd/%u/# for Tasmota."
} as const
