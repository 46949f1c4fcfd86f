// The orders in which lists rank traffic.
import type { ClientTraffic } from "../../broker/session/ClientConnection.ts"

export const trafficFields = ["bytes_in", "bytes_out", "messages_in", "messages_out"] as const

/** "bytes" is the sum of both directions. */
export const trafficSorts = ["bytes", ...trafficFields] as const

export const trafficKey = (traffic: ClientTraffic, sort: (typeof trafficSorts)[number]): number =>
  sort === "bytes" ? traffic.bytes_in + traffic.bytes_out : traffic[sort]

export const noTraffic: ClientTraffic = { bytes_in: 0, bytes_out: 0, messages_in: 0, messages_out: 0 }
