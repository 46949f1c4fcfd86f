// The events that a message rule can name after FROM, such as "$events/client_connected". EMQX has two spellings for
// them. Pure.

export const eventNames = [
  "client_connected",
  "client_disconnected",
  "session_subscribed",
  "session_unsubscribed",
  "message_delivered",
  "message_acked",
  "message_dropped",
  "delivery_dropped"
] as const
export type EventName = (typeof eventNames)[number]

const prefix = "$events/"

export const isEventSource = (source: string): boolean => source.startsWith(prefix)

/** Returns an error message if one of the sources is an event that does not exist. */
export const eventError = (sources: ReadonlyArray<string>): string | undefined => {
  const unknown = sources.find((source) => isEventSource(source) && eventOf(source) === undefined)
  if (unknown === undefined) return undefined
  return `there is no event ${unknown}, only ${eventNames.map((name) => `${prefix}${name}`).join(", ")}`
}

/** Undefined: there is no such event. */
export const eventOf = (source: string): EventName | undefined => {
  const name = source.slice(prefix.length).replace("message/delivery", "delivery").replace("/", "_")
  return eventNames.find((one) => one === name)
}
