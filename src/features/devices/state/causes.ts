// The states of a device and their causes, with the text and the advice of each cause. The dashboard may load this.

/** Failures come first, and lists sort in this order. Stored timelines have these positions. */
export const states = ["refused", "offline", "silent", "flapping", "maintenance", "never_connected", "online"] as const
export type State = (typeof states)[number]

export const isFailure = (state: State): boolean => states.indexOf(state) < states.indexOf("maintenance")

/** Fits after "The device is", except for "never connected". */
export const stateText = (state: State): string => state === "maintenance" ? "in maintenance" : state.replace("_", " ")

const power = "Check its power and its network."
const reconnect = "Check that the device reconnects by itself."
const seeReason = "The details of the device name the exact reason."
const askOperator = "Ask the operator of the broker."

/** Stores have the keys and their positions, so add new causes at the end. Each text is a clause about the device. */
export const causes = {
  not_installed: { text: "it has never connected", advice: "Install it, or remove it from the list." },
  no_message: { text: "it sends no messages", advice: "Check its sensor and its program, or restart it." },
  keep_alive_missed: { text: "it has missed its keep alive", advice: power },
  connection_lost: { text: "its connection broke off", advice: power },
  clean_disconnect: {
    text: "it has disconnected by itself",
    advice: "Check whether it was switched off. If it sleeps between messages, check its battery."
  },
  taken_over: {
    text: "another connection has taken over its client ID",
    advice: "If two devices share this client ID, give each its own. Otherwise check its network."
  },
  protocol_error: { text: "it has sent a packet that the broker rejects", advice: `Check its firmware. ${seeReason}` },
  limit_reached: {
    text: "it has reached a limit of the broker",
    advice: `Check its limits and quotas. ${seeReason}`,
    forTenants: `Let it use less, or ask the operator for a higher limit. ${seeReason}`
  },
  kicked: { text: "an operator or a change of settings has disconnected it", advice: `${reconnect} ${seeReason}` },
  login_expired: { text: "its token has expired", advice: "Check that the device renews its token." },
  wrong_password: {
    text: "its password is wrong",
    advice: "Correct the password on the device, or give its user a new one."
  },
  unknown_login: {
    text: "the broker does not know its login",
    advice: "Correct the user name on the device, or add the user."
  },
  no_login: { text: "it sends no user name or no password", advice: "Enter both on the device." },
  not_authorized: {
    text: "the broker does not authorize it",
    advice: `Check its credentials and rights. ${seeReason}`
  },
  banned: {
    text: "it is banned",
    advice: "Remove the ban if the device may connect: emqttd ctl bans list",
    forTenants: "Ask the operator of the broker to remove the ban."
  },
  certificate_expired: { text: "its certificate has expired", advice: "Install a new certificate on the device." },
  broker_unavailable: {
    text: "the broker could not serve it",
    advice: "Check the broker and its authenticators: emqttd ctl alerts list",
    forTenants: askOperator
  },
  broker_stopped: { text: "the broker was stopped", advice: reconnect },
  broker_crashed: { text: "the broker stopped unexpectedly", advice: reconnect },
  node_left: { text: "its node has left the cluster", advice: "Check that the device can reach another node." },
  node_down: {
    text: "its node is down",
    advice: "Bring the node back, or let the device connect to another one.",
    forTenants: askOperator
  },
  gateway_down: { text: "its gateway is offline", advice: "Check the power and the network of the gateway." },
  reported_offline: { text: "its gateway reports it as offline", advice: "Check its battery and its radio range." },
  silenced: {
    text: "an operator has silenced its alerts",
    advice: "End the silence when the work is done.",
    forTenants: "The operator ends the silence when the work is done."
  },
  unknown: { text: "the cause is not recorded", advice: seeReason },
  announced_offline: { text: "its status topic says so", advice: "Check its program, its power and its network." },
  login_paused: {
    text: "its address or client ID is paused after too many wrong passwords",
    advice:
      "The broker has not checked its password. Correct the client that sends wrong ones, and wait for the pause to end."
  }
} as const satisfies Record<string, Explanation>

interface Explanation {
  readonly text: string
  readonly advice: string
  /** Replaces advice that only the operator can follow. */
  readonly forTenants?: string
}

export type Cause = keyof typeof causes

export const adviceOf = (cause: Cause, isForTenant: boolean): string => {
  const { advice, forTenants = advice }: Explanation = causes[cause]
  return isForTenant ? forTenants : advice
}

const isCause = (code: string): code is Cause => Object.hasOwn(causes, code)

export const causeWith = (advice: string): Cause | undefined =>
  Object.keys(causes).filter(isCause).find((cause) => causes[cause].advice === advice)

/** Reads a code from a store or from another node, which may be older or newer. */
export const knownCause = (code: string): Cause => isCause(code) ? code : "unknown"

const numbered = ["", ...Object.keys(causes)]

/** The number 0 stands for "", and for a code of a newer release. */
export const numberOfCause = (code: string): number => Math.max(0, numbered.indexOf(code))

export const causeOfNumber = (number: number): string => numbered[number] ?? ""
