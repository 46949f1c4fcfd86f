// The texts of users, access rules, bans and API keys.
import { counted } from "../format/numbers.ts"

export const accessTexts = {
  accessTabs: {
    users: "Users",
    rules: "Access rules",
    test: "Test",
    tokens: "Tokens",
    bans: "Bans",
    accounts: "Accounts",
    keys: "API keys"
  },
  users: {
    title: "Users",
    none: "The broker has no users of its own.",
    noMatch: "No user matches.",
    search: "Search users",
    superuser: "superuser",
    disabled: "disabled",
    boundTo: "only as",
    disable: "Disabled: refuse the clients of this user",
    clientId: "Only this client id",
    anyClientId: "any",
    restrict: {
      verb: "Restrict",
      title: "Disable this user, or bind it to a client id",
      effect: "Clients that may no longer connect are disconnected."
    },
    allowAll: "Superuser: access rules do not apply",
    ownTopics: "Own topics only: NAME/#",
    kick: "Disconnect the clients of this user",
    generate: "Generate a password",
    choose: "Type my own",
    whyGenerate: "The password is random, and shown once. Devices log in much faster with it.",
    generated: {
      verb: "Continue",
      cancelVerb: "Close",
      title: "Copy the password of this user",
      effect: "The broker keeps only a hash, and cannot show the password again."
    },
    notKicked: (error: string) => `The password has changed, but clients may still be connected. ${error}`,
    add: { verb: "Add user", title: "Add a user" },
    password: { verb: "Set password", title: "Set the password of this user" },
    remove: {
      verb: "Delete",
      title: "Delete this user?",
      effect: "Its clients are disconnected. Access rules for this name stay."
    }
  },
  accessRules: {
    title: "Access rules",
    none: "The store has no rules. Rules in files and databases are not listed here.",
    number: "ID",
    numbered: (number: number) => `ID ${number}`,
    order: "The broker asks the rules from top to bottom. An ID names a rule, and is not its position.",
    rule: "Rule",
    effect: "Effect",
    position: "Position",
    before: (number: number, rule: string) => `before ID ${number}: ${rule}`,
    last: "at the end",
    any: "any",
    binding: "Binding: also deny superusers and API keys",
    allTopics: "all topics",
    hasComma: (line: string) =>
      `Write one value in each line. If the comma belongs to the value, put it in quotes: ${JSON.stringify(line)}`,
    more: "More conditions",
    claims: "Claims, one in each line",
    claimsExample: "realm_access.roles=operator",
    actions: { pubsub: "publish and subscribe", publish: "publish", subscribe: "subscribe" },
    add: {
      verb: "Add rule",
      title: "Add an access rule",
      effect:
        "The first rule that matches decides. By default, all else is allowed. Each field takes one value a line. %u stands for the user name, %c for the client id, ${claim:NAME} for a claim."
    },
    edit: { verb: "Save", title: "Edit this access rule", effect: "The rule gets a new ID if you change it." },
    editVerb: "Edit",
    stays: "where it is",
    up: (number: number) => `Move rule ${number} up`,
    down: (number: number) => `Move rule ${number} down`,
    covered: (by: ReadonlyArray<number>) => `Never applies: rule ${by.join(" or ")} decides first`,
    undo: "Undo",
    added: (number: number) => `Rule ${number} was added.`,
    moved: (number: number) => `Rule ${number} was moved.`,
    edited: (number: number, now: number) => `Rule ${number} was edited, and is now rule ${now}.`,
    removed: (number: number) => `Rule ${number} was deleted.`,
    remove: { verb: "Delete", title: "Delete this rule?" }
  },
  activation: {
    turnOn: "Turn on",
    reload: "Reload settings",
    notEverywhere: (errors: string) => `The change is stored, but not in force on every node. ${errors}`,
    addedOnly: (error: string) => `It was added, but it may have no effect yet. ${error}`,
    users: {
      inactive: "These users cannot log in yet.",
      button: "Let them log in",
      question: "Let these users log in?"
    },
    rules: {
      inactive: "The broker does not ask these rules yet.",
      button: "Apply them",
      question: "Apply these access rules?"
    }
  },
  accessTest: {
    title: "May this client do that?",
    check: "Check",
    allowed: "Allowed",
    denied: "Denied",
    by: (rule: string) => `by ${rule}`
  },
  bans: {
    title: "Bans",
    none: "Nobody is banned.",
    kind: "Kind",
    kinds: { client_id: "client id", user_name: "user", address: "address" },
    duration: "Duration",
    minutes: { 10: "10 minutes", 60: "1 hour", 1440: "1 day", always: "without end" },
    first: (count: number) => `These are the first ${count}. "emqttd ctl bans list" shows more.`,
    add: { verb: "Add ban", title: "Ban a client, a user or an address" },
    confirm: (clients: number) => ({
      verb: "Ban",
      title: clients === 0 ? "Ban anyway?" : `Ban and disconnect ${counted(clients, "client")}?`
    }),
    remove: { verb: "Remove", title: "Remove this ban?" }
  },
  keys: {
    title: "API keys",
    none: "There is no key. Keys let programs use the API, and people log in here.",
    role: "Role",
    inFile: "from a file",
    creator: "Created by",
    days: { 0: "never", 30: "in 30 days", 365: "in a year" },
    once: "Copy the key now. The broker cannot show its secret again.",
    add: { verb: "Add key", title: "Add an API key" },
    remove: { verb: "Delete", title: "Delete this key?", effect: "Programs and logins with it stop working at once." }
  }
} as const
