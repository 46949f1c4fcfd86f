// The texts of the page. Features and the larger parts have theirs in their folders. Reasons, events and log lines come
// from the broker.
import { accessTexts } from "./access/texts.ts"
import { counted, numberText } from "./format/numbers.ts"
import { formTexts } from "./forms/texts.ts"
import { topicTexts } from "./topics/texts.ts"

export const texts = {
  ...accessTexts,
  ...formTexts,
  ...topicTexts,
  parts: {
    overview: "Overview",
    clients: "Clients",
    topics: "Topics",
    try: "Try it",
    access: "Access",
    listeners: "Listeners",
    streams: "Streams",
    queues: "Queues",
    cluster: "Cluster",
    settings: "Settings",
    changes: "Changes",
    log: "Log"
  },
  tenant: {
    label: "Tenant",
    tag: "tenant",
    none: "none",
    all: "Any tenant",
    reach: "A client without a tenant can use the topics of all tenants, unless access rules forbid that."
  },
  leaks: {
    choose: "It has leaked: also stop its wills and delayed messages",
    done: { verb: "Close", title: "The leak is declared" },
    failed: { verb: "Try again", title: "The secret is invalid, but its messages remain" },
    stopped: (wills: number, delayed: number) => `Wills stopped: ${wills}. Delayed messages stopped: ${delayed}.`,
    missing: (node: string, reason: string) => `Warning: ${node} may still publish some: ${reason}.`
  },
  purge: {
    nothing: "It has no data.",
    name: "Type the name to confirm",
    wrongName: "This is not the name.",
    pending: (nodes: ReadonlyArray<string>) =>
      `Removed. These nodes still have to delete their part: ${nodes.join(", ")}.`,
    choose: "Also delete its sessions, devices and messages",
    user: {
      verb: "Delete",
      title: "Delete this user with its data?",
      effect: "This cannot be undone. History and alerts stay."
    }
  },
  navigation: {
    menu: "Menu",
    traffic: "Traffic",
    setUp: "Set up",
    system: "System"
  },
  page: {
    parts: "Parts of the dashboard",
    details: "Details",
    loading: "Loading…",
    help: "Help",
    close: "Close",
    cancel: "Cancel",
    done: "Done.",
    dismiss: "Dismiss",
    leaveSecret: {
      verb: "Discard",
      title: "Discard the new key?",
      effect: "You have not copied or downloaded it, and the broker cannot show it again."
    },
    never: "never",
    since: "since",
    pause: "Pause",
    copy: "Copy",
    copyCommand: "Copy as command",
    copied: "Copied.",
    notCopied: "The browser does not let the page copy text.",
    previous: "Previous",
    next: "Next",
    number: (page: number) => `Page ${page}`,
    unreachable: "The broker does not respond.",
    changeInDoubt: "The broker does not respond. The change may still take effect. Check that before you repeat it.",
    waiting: (seconds: number, most?: number) => `Waiting: ${seconds} s${most ? ` of at most ${most} s` : ""}`,
    status: (status: number) => `The request has failed with status ${status}.`,
    noPath: "This name does not fit into the address of a request.",
    missing: (nodes: ReadonlyArray<string>) =>
      `This list is incomplete. No response from ${nodes.join(", ") || "a node"}.`,
    notLoaded: "This part could not be loaded. Reload the page, because the broker may have been upgraded.",
    defect: (defect: string) => `This part of the page has failed: ${defect}`
  },
  columns: {
    action: "Action",
    actions: "Actions",
    address: "Address",
    age: "Age",
    client: "Client id",
    dropped: "Dropped",
    expires: "Expires",
    filter: "Topic filter",
    listener: "Listener",
    messagesIn: "In",
    messagesOut: "Out",
    bytes: "Bytes",
    name: "Name",
    node: "Node",
    password: "Password",
    protocol: "MQTT",
    qos: "QoS",
    rate: "Messages/s",
    reason: "Reason",
    since: "Since",
    size: "Size",
    state: "State",
    time: "Time",
    topic: "Topic",
    user: "User",
    value: "Value",
    waiting: "Waiting"
  },
  login: {
    name: "Key name",
    secret: "Secret",
    logIn: "Log in",
    wrong: "The name or the secret is wrong, or the login has expired.",
    noCookie: "The browser has not kept the cookie. Allow cookies, or open the page outside of its frame."
  },
  state: {
    about: (version: string, nodes: number | undefined, uptime: string) =>
      `Version ${version}${nodes === undefined ? "" : ` · ${counted(nodes, "node")}`} · up ${uptime}`,
    old: (age: string) => `The data is ${age} old. The page keeps trying.`,
    api: "API",
    light: "Light mode",
    dark: "Dark mode",
    logOut: "Log out"
  },
  firstStart: {
    title: "Connect your first client",
    waiting: "Waiting for a client",
    connected: "The first client has connected",
    subscribe: "Subscribe",
    publish: "Publish",
    script: "With MQTT.js",
    asUser: "As a user",
    onlyLocal: "Only clients on the broker's machine can connect without a user name and a password.",
    otherHosts: (hosts: ReadonlyArray<string>) =>
      `Other devices need a name or an address of the broker's machine, such as ${hosts.join(" or ")}.`,
    needsCa: "If the broker has made the certificate, TLS clients need its CA: --cafile emqttd-ca.crt",
    needsUser: "Clients need a user name and a password at this address. You can add a user under Access."
  },
  clients: {
    connected: "Connections",
    away: "Sessions",
    refused: "Refusals",
    lastClient: "Last client id",
    noneRefused: "No client was refused in the last five minutes.",
    search: "Search by client id, user or address",
    searchAway: "Search by client id",
    none: "No client is connected.",
    noneAway: "No session waits for its client.",
    noMatch: "No client matches.",
    showEvents: "Show the events of"
  },
  client: {
    connected: "Connected",
    away: "Offline",
    gone: "Not connected",
    events: "Events",
    noEvents: "The broker remembers no event of this client.",
    times: (times: number) => counted(times, "time"),
    keepAlive: "Keep alive",
    certificate: "Certificate",
    mountpoint: "Mount point",
    expiry: "Session expiry",
    messagesIn: "Messages in",
    messagesOut: "Messages out",
    bytesIn: "Bytes in",
    bytesOut: "Bytes out",
    queued: "Queued",
    inFlight: "In flight",
    will: "Will",
    subscriptions: "Subscriptions",
    noSubscriptions: "The client has no subscription.",
    published: "Topics of its last messages",
    next: "Next messages for the client",
    kick: { verb: "Disconnect", title: "Disconnect this client?", effect: "The client can connect again." },
    ban: { verb: "Ban", title: "Ban this client?", effect: "The broker disconnects the client and keeps it out." },
    banAddress: { verb: "Ban", title: "Ban this address?", effect: "The broker keeps all its clients out." },
    end: (messages: number) => ({
      verb: "Delete session",
      title: "Delete this session?",
      effect: `The client loses its subscriptions and ${counted(messages, "waiting message")}.`
    })
  },
  payload: {
    kinds: {
      empty: "Empty",
      text: "Text",
      number: "Number",
      binary: "Binary",
      json: "JSON",
      image: "Image",
      sparkplug: "Sparkplug B"
    },
    cut: (shown: string, all: string) => `the first ${shown} of ${all}`,
    notAs: (format: string, reason: string) => `This payload cannot be read as ${format}: ${reason}.`,
    showAll: "Show all",
    download: "Download",
    list: (count: number) => `[${counted(count, "item")}]`,
    object: (count: number) => `{${counted(count, "field")}}`
  },
  testClient: {
    notForViewers: "Only administrators can use the test client.",
    rights: "The client gets the rights of this user, not yours.",
    connection: "Connection",
    connect: "Connect",
    anonymous: "anonymous",
    subscribe: "Subscribe",
    unsubscribe: "Unsubscribe",
    publish: "Publish",
    payload: "Payload",
    retain: "Retain",
    options: "Properties and repeats",
    responseTopic: "Response Topic",
    correlationData: "Correlation Data",
    expiry: "Expiry in seconds",
    properties: "User properties, one a line",
    repeat: "Repeat",
    repeats: { 0: "never", 1: "every second", 10: "every 10 seconds", 60: "every minute" },
    stop: "Stop repeating",
    again: "Send again",
    messages: "Messages",
    clear: "Clear",
    resume: (count: number) => count === 0 ? "Go on" : `Go on (${numberText(count)} new)`,
    noMessages: "Connect and subscribe. Messages and the responses of the broker appear here.",
    noWildcards: "The topic and the Response Topic of a message cannot contain + or #.",
    noWebSocket:
      "The WebSocket was closed without a response. A proxy has to pass the header Upgrade on, and the listener has to allow your address.",
    disconnected: "Disconnected.",
    lost: "The connection is lost.",
    moreProperties: (count: number) => `and ${numberText(count)} more`,
    connectedAs: (user: string) => user === "" ? "Connected without a user name." : `Connected as ${user}.`,
    refused: (reason: string) => `The broker has refused the client: ${reason}`,
    closed: (reason: string) => `The broker has closed the connection: ${reason}`,
    subscribed: (filter: string, qos: number) => `Subscribed to ${filter} with QoS ${qos}.`,
    notSubscribed: (filter: string, reason: string) => `Not subscribed to ${filter}: ${reason}`,
    published: (topic: string, reason: string) => `Published to ${topic}: ${reason}`,
    notPublished: (topic: string, reason: string) => `Not published to ${topic}: ${reason}`,
    sentOnly: (topic: string) => `Sent to ${topic}. With QoS 0 the broker does not respond.`,
    flooded: (most: number) =>
      `Disconnected, because more than ${
        counted(most, "message")
      } came in a second. Use a narrower filter, or the topic tree.`
  },
  /** The labels of the states whose names in the API are not the usual ones. */
  states: new Map([["troubled", "failing"], ["faulty", "invalid"]]),
  cluster: {
    nodes: "Nodes",
    replica: "Replica",
    version: "Version",
    memory: "Memory",
    standby: "Database standby",
    uptime: "Uptime",
    alone: "This node is in no cluster.",
    add: "Add a node",
    invite: "Run this command on the machine of this node. It prints a line that you paste on the new machine.",
    recover: (name: string, sessions: number, messages: number, replica: string) =>
      `The replica of ${name} (${replica}) has ${counted(sessions, "session")} and ${
        counted(messages, "queued message")
      }. If that node is gone for good, this command recovers them:`,
    noMajority: "This node sees at most half of the nodes.",
    unreachable: (address: string, reason: string) => `This node cannot reach ${address}: ${reason}`
  },
  log: {
    search: "Filter by level or text",
    none: "There is no such line.",
    hint: "The broker keeps its last 200 warnings and errors, and its last 200 info lines."
  }
} as const
