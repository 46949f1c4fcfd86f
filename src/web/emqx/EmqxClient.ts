// A client in the form of EMQX, made from the responses of /api/v1. Pure.
import type { Client, ClientDetails } from "../../manage/clients/api.ts"
import type { ListedSession } from "../../manage/sessions/api.ts"

export interface EmqxClient {
  readonly clientid: string
  readonly username: string | null
  readonly connected: boolean
  /** This field and the others of the connection are null for a client that is away. */
  readonly connected_at: string | null
  readonly ip_address: string | null
  readonly port: number | null
  readonly proto_name: string | null
  readonly proto_ver: number | null
  readonly node: string
  readonly keepalive: number | null
  readonly clean_start: boolean | null
  readonly expiry_interval: number
  readonly listener: string | null
  readonly subscriptions_cnt: number
}

type Connection = Pick<Client, "clean_start" | "connected_at" | "keep_alive_seconds" | "listener" | "peer" | "protocol">

const connectionOf = (connection: Connection | null) => {
  const { clean_start = null, connected_at, keep_alive_seconds = null, listener = null, peer, protocol = null } =
    connection ?? {}
  const colon = peer?.lastIndexOf(":") ?? 0
  return {
    connected_at: connected_at === undefined ? null : new Date(connected_at).toISOString(),
    ip_address: peer?.slice(0, colon) ?? null,
    port: peer === undefined ? null : Number(peer.slice(colon + 1)),
    proto_name: protocol === null ? null : protocol === 3 ? "MQIsdp" : "MQTT",
    proto_ver: protocol,
    keepalive: keep_alive_seconds,
    clean_start,
    listener
  }
}

type Session = Pick<Client, "client_id" | "expiry_seconds" | "subscriptions" | "user_name">

const clientOf = (session: Session, connection: Connection | null, node: string): EmqxClient => ({
  clientid: session.client_id,
  username: session.user_name,
  connected: connection !== null,
  ...connectionOf(connection),
  node,
  // The highest value of MQTT means that the session never expires.
  expiry_interval: session.expiry_seconds === null ? 0xffff_ffff : session.expiry_seconds ?? 0,
  subscriptions_cnt: session.subscriptions
})

export const connectedClient = (client: Client, node: string): EmqxClient => clientOf(client, client, node)

export const absentClient = (session: ListedSession, node: string): EmqxClient => clientOf(session, null, node)

export const clientDetails = (
  { client_id, connected, connection, in_flight, queue, session, user_name }: ClientDetails,
  node: string
) => ({
  ...clientOf({ ...session, client_id, user_name }, connection, node),
  connected,
  mqueue_len: queue.in_memory + queue.on_disk,
  inflight_cnt: in_flight.total,
  durable: session.stored
})

/** The fields that every list has. */
export const listedFields: ReadonlyArray<string> = Object.keys(
  clientOf({ client_id: "", user_name: null, subscriptions: 0 }, null, "")
)
export const detailFields: ReadonlyArray<string> = [...listedFields, "mqueue_len", "inflight_cnt", "durable"]
