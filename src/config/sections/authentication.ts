// `[authentication]`: which authenticators check a client, in which order, and what happens if one fails.
import { databaseTypes } from "./databases.ts"
import { choice, choiceList, duration, integer } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const authenticatorTypes = [
  "client_id_file",
  "password_file",
  "dynamic_security",
  "users",
  "jwt",
  "http",
  ...databaseTypes,
  "ldap",
  "certificate",
  "anonymous"
] as const

export type AuthenticatorType = typeof authenticatorTypes[number]

export const authentication = section({
  isLive: true,
  explanation: `
    How clients prove their identity. The authenticators are asked in their order until one allows or denies. If no
    authenticator knows the client, it is rejected: CONNACK 0x86 with a user name, otherwise 0x87 (3.x: 4 and 5). See
    docs/authentication.md.`,
  fields: {
    links: setting("links", choiceList(authenticatorTypes, () => false), ["anonymous"], "uniform")`
      "client_id_file", "password_file", "dynamic_security", "users", "jwt", "http", "postgres", "mysql", "redis",
      "ldap", "certificate", "anonymous", each at most once. Each authenticator has its own table of settings.
      "anonymous" follows access.anonymous; together with other authenticators it admits only clients without a user
      name.`,
    onFailure: setting("on_failure", choice(["deny", "ignore"]), "deny", "uniform")`
      If an authenticator fails or does not respond in time: "deny" (CONNACK 0x88 Server unavailable, 3.x: 3) or "ignore"
      (the next authenticator is asked; if none allows the client, it is rejected).`,
    whenRevoked: setting("when_revoked", choice(["disconnect", "keep"]), "disconnect")`
      For connected clients that could no longer connect after a reload: "disconnect" (MQTT 5: DISCONNECT 0x87 Not
      authorized) or "keep" (they stay until they disconnect). This concerns clients whose authenticator was removed or
      no longer knows them, as far as the broker can tell without their password. It also concerns clients whose address
      their listener no longer allows.`,
    timeoutMillis: setting("timeout", duration("100ms", "5m"), "5s")`
      Time limit for the response of one authenticator, {range}. listeners.*.connect_timeout limits all authenticators
      together.`,
    maxWaiting: setting("max_waiting", integer(1, 1_000_000), 10_000)`
      Clients that may wait for a response at the same time, {range}. A further client gets CONNACK 0x89 Server busy
      (3.x: 3).`,
    hashesAtATime: setting("hashes_at_a_time", integer(1, 64), 2)`
      Passwords checked at the same time, {range}, each on its own thread. Password hashes are slow by design, so this
      limits how much of the machine they use.`,
    hashesWaiting: setting("hashes_waiting", integer(0, 100_000), 256)`
      Passwords that may wait for a check, {range}. A further client gets CONNACK 0x89 Server busy (3.x: 3).`,
    hashesWaitingPerAddress: setting("hashes_waiting_per_address", integer(0, 100_000), 128)`
      The same limit for one address (IPv6: for one /64 network), {range}. A further client gets CONNACK 0x89 Server
      busy (3.x: 3). Addresses take turns. When hashes_waiting is reached, the address with the most waiting passwords
      loses one to another address.`,
    cacheSize: setting("cache_size", integer(0, 1_000_000), 10_000)`
      Clients whose correct password is remembered, {range} (0 = none), about 300 bytes each. If such a client
      reconnects with the same password from the same address, the broker needs neither a hash nor a database. It stores
      only a keyed hash of the password, and forgets it at a reload.`,
    cacheTtlMillis: setting("cache_ttl", duration("1s", "1d", "0s"), "1m")`
      How long a correct password is remembered, {range}, or "0s" (not at all). For this time a user that was removed in
      a database can still connect.`,
    refusalTtlMillis: setting("refusal_ttl", duration("1s", "1m", "0s"), "5s")`
      How long the broker rejects the same wrong password without checking it again, {range}, or "0s" (not at all). A
      password that was corrected in a database works after this time.`,
    failuresPerAddress: setting("failures_per_address", integer(0, 10_000), 20)`
      Protection against guessing. This number of different wrong passwords is allowed within failure_window from one
      address (IPv6: one /64 network), {range}; 0 = any number. After that, its clients get CONNACK 0x89 Server busy
      (3.x: 3) for failure_pause, and the log has one line. Clients whose correct password is remembered can still
      connect. Set 0 if all clients have the same address, as behind a proxy without proxy_protocol.`,
    failuresPerClientId: setting("failures_per_client_id", integer(0, 10_000), 20)`
      The same for one client id, from any address, {range}.`,
    failureWindowMillis: setting("failure_window", duration("1s", "1d"), "1m")`
      The time in which wrong passwords are counted, {range}.`,
    failurePauseMillis: setting("failure_pause", duration("1s", "1d"), "1m")`
      How long further attempts are rejected, {range}.`,
    failuresRemembered: setting("failures_remembered", integer(100, 1_000_000), 10_000)`
      Addresses with wrong passwords to remember, and the same number of client ids, {range}. Above it the oldest are
      forgotten.`,
    takeover: setting("takeover", choice(["anyone", "same_user"]), "anyone", "uniform")`
      The clients that may take over an existing session, with or without a connected client. "anyone": every client
      that may connect with this client id, as the standard says. "same_user": only clients with the same user name as
      the session's client (or without one, if it had none). Others get CONNACK 0x85 Client Identifier not valid (3.x:
      2), and the session does not change.`
  }
})

export type AuthenticationSettings = typeof authentication.defaults
