// Reads the filters of `GET /api/v5/clients`.
import { Effect } from "effect"
import { AddressRange } from "../../access/rules/AddressRange.ts"
import { detailFields, type EmqxClient, listedFields } from "./EmqxClient.ts"
import type { EmqxError } from "./EmqxError.ts"
import {
  booleanParameter,
  choiceParameter,
  invalidParameter,
  quoted,
  refuseParameters,
  textParameter,
  timeParameter
} from "./parameters.ts"

export interface ClientFilter {
  readonly state: "connected" | "disconnected" | undefined
  readonly node: string | undefined
  /** The filters that the lists of /api/v1 have, under their names there. */
  readonly common: Readonly<Record<string, string | undefined>>
  /** False if `common` does the same as `matches`. */
  readonly hasOthers: boolean
  readonly matches: (client: EmqxClient) => boolean
  /** Returns the client with the fields that the HTTP client wants. */
  readonly shown: (client: EmqxClient) => object
}

const ofConnections = ["ip_address", "proto_ver", "clean_start", "gte_connected_at", "lte_connected_at"]

export const clientFilter = (query: URLSearchParams): Effect.Effect<ClientFilter, EmqxError> =>
  Effect.gen(function* () {
    yield* refuseParameters(query, ["gte_created_at", "lte_created_at"], "the broker does not keep this time")
    const state = yield* choiceParameter(query, "conn_state", ["connected", "disconnected"])
    if (state === "disconnected") yield* refuseParameters(query, ofConnections, "these clients have no connection")
    const users = new Set(query.getAll("username"))
    const likeClient = yield* textParameter(query, "like_clientid")
    const likeUser = (yield* textParameter(query, "like_username")) ?? ""
    const protocol = yield* choiceParameter(query, "proto_ver", ["3", "4", "5"])
    const cleanStart = yield* booleanParameter(query, "clean_start")
    const from = yield* timeParameter(query, "gte_connected_at")
    const to = yield* timeParameter(query, "lte_connected_at")
    const hasTimes = from !== undefined || to !== undefined
    const address = yield* textParameter(query, "ip_address")
    const range = address === undefined ? undefined : AddressRange.parse(address)
    if (address !== undefined && range === undefined) {
      return yield* invalidParameter(`ip_address: expected an IP address, not ${quoted(address)}.`)
    }
    const isInTime = (at: number) => at >= (from ?? 0) && at <= (to ?? Infinity)
    const [user] = users
    return {
      state,
      node: yield* textParameter(query, "node"),
      common: { user_name: users.size === 1 ? user : undefined, search: likeClient, address, protocol },
      hasOthers: users.size > 1 || likeUser !== "" || cleanStart !== undefined || hasTimes,
      matches: (client) =>
        (state === undefined || client.connected === (state === "connected")) &&
        (users.size === 0 || (client.username !== null && users.has(client.username))) &&
        client.clientid.includes(likeClient ?? "") && (client.username ?? "").includes(likeUser) &&
        (protocol === undefined || String(client.proto_ver) === protocol) &&
        (cleanStart === undefined || client.clean_start === cleanStart) &&
        (!hasTimes || isInTime(Date.parse(client.connected_at ?? ""))) &&
        (range === undefined || range.contains(client.ip_address?.replace(/^\[|\]$/g, "") ?? "")),
      shown: yield* fieldsOf(query)
    }
  })

const fieldsOf = (query: URLSearchParams): Effect.Effect<ClientFilter["shown"], EmqxError> => {
  const wanted = new Set(query.getAll("fields").flatMap((list) => list.split(",")))
  if (wanted.size === 0 || wanted.has("all")) return Effect.succeed((client) => client)
  const known = query.has("clientid") ? detailFields : listedFields
  const unknown = [...wanted].find((name) => !known.includes(name))
  return unknown === undefined
    ? Effect.succeed((client) => Object.fromEntries(Object.entries(client).filter(([name]) => wanted.has(name))))
    : invalidParameter(`fields: this list has no ${quoted(unknown)}, only ${known.join(", ")}.`)
}
