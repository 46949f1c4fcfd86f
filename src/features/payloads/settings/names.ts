// Names and limits that the API, the commands and the broker share. It imports nothing, so that each can load it.
export const formatNames = ["json", "cbor", "msgpack", "protobuf", "sparkplug", "raw"] as const

/** A declaration keeps this many invalid payloads. */
export const maxSamples = 5

/** Each node retains its declarations here (announcement.ts). */
export const announcementTopic = "$SYS/payloads"
