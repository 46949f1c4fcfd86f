// `[access]` and `[authentication]`: which clients may connect, which authenticators check them, and in which order.
// `[auth_scram]` follows. Each authenticator declares its own table (authenticatorType.ts).
import { Record } from "effect"
import { choice, choiceList, duration, integer, isTopicFilter, textList } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"
import { declaration as certificate } from "./authenticators/certificate.ts"
import { declaration as clientIdFile } from "./authenticators/clientIdFile.ts"
import { declaration as dynamicSecurity } from "./authenticators/dynamicSecurity.ts"
import { declaration as http } from "./authenticators/http.ts"
import { declaration as jwt } from "./authenticators/jwt.ts"
import { declaration as ldap } from "./authenticators/ldap.ts"
import { declaration as mysql } from "./authenticators/mysql.ts"
import { declaration as passwordFile } from "./authenticators/passwordFile.ts"
import { declaration as postgres } from "./authenticators/postgres.ts"
import { declaration as redis } from "./authenticators/redis.ts"
import { declaration as users } from "./authenticators/users.ts"
import { scramMechanisms } from "./scramMechanisms.ts"

export const access = section({
  isLive: true,
  fields: {
    anonymous: setting(
      "anonymous",
      "Anonymous clients",
      choice(["loopback", "anywhere", "nowhere"]),
      "loopback",
      "uniform"
    )`
      Which clients may connect without a user name: "loopback" (only clients on this machine), "anywhere" or
      "nowhere". The default is "loopback" until the broker has any authentication, and then "nowhere". With
      "loopback", the clients of a tunnel or a TCP proxy on this machine need no login either. On a network that you
      do not control, "anywhere" lets everybody use the broker.

      The setting applies if authentication.links has "anonymous". Other clients get CONNACK 0x87 Not authorized (3.x:
      5), and the log says so. If "anonymous" is the only entry of authentication.links, the broker checks no user
      name or password, so these clients may also send any name (docs/reference/authentication.md).`,
    refusedSubscriptions: setting(
      "refused_subscriptions",
      "Refused subscriptions",
      textList("topic filters", isTopicFilter),
      [],
      "uniform"
    )`
      Topic filters to which no client may subscribe. They are compared as text: ["#"] rejects "#" but not "a/#". The
      response is SUBACK 0x80 in all versions.`
  }
})

export type AccessSettings = typeof access.defaults
export type AnonymousAccess = AccessSettings["anonymous"]

/** access/authenticators/authenticatorModules.ts has the code of each. */
export const authenticatorDeclarations = {
  client_id_file: clientIdFile,
  password_file: passwordFile,
  dynamic_security: dynamicSecurity,
  users,
  jwt,
  http,
  postgres,
  mysql,
  redis,
  ldap,
  certificate
}

/** "anonymous" has no table and no folder. It belongs to the chain, and follows `[access]`. */
export const authenticatorTypes = [...Record.keys(authenticatorDeclarations), "anonymous"] as const

type Declarations = typeof authenticatorDeclarations

export const authenticatorTables = Record.mapKeys(authenticatorDeclarations, (type) => `auth_${type}`) as {
  readonly [Type in keyof Declarations as `auth_${Type}`]: Declarations[Type]
}

export type AuthenticatorType = typeof authenticatorTypes[number]

export const authentication = section({
  isLive: true,
  explanation: `
    How clients prove their identity. The authenticators are asked in their order until one allows or denies. If no
    authenticator knows the client, it is rejected: CONNACK 0x86 with a user name, otherwise 0x87 (3.x: 4 and 5). See
    docs/reference/authentication.md.`,
  fields: {
    links: setting("links", "Authenticators", choiceList(authenticatorTypes, () => false), ["anonymous"], "uniform")`
      The ways in which clients log in, in the order in which the broker tries them. "users" are the users of the
      dashboard and of \`emqttd ctl users\`, and "anonymous" admits the clients that access.anonymous allows. The
      choices are ${authenticatorTypes.map((type) => `"${type}"`).join(", ")}.

      Each may stand in the list once, and has its own table of settings, such as [auth_jwt]. Together with other
      entries, "anonymous" admits only clients that send no user name.`,
    onFailure: setting("on_failure", "When an authenticator fails", choice(["deny", "ignore"]), "deny", "uniform")`
      What happens if an authenticator fails or does not respond in time: "deny" (CONNACK 0x88 Server unavailable,
      3.x: 3) or "ignore" (the next authenticator is asked; if none allows the client, it is rejected).`,
    whenRevoked: setting("when_revoked", "When a login is revoked", choice(["disconnect", "keep"]), "disconnect")`
      What happens to connected clients that could no longer connect after a reload: "disconnect" (MQTT 5: DISCONNECT
      0x87 Not authorized) or "keep" (they stay until they disconnect). This concerns clients whose authenticator was
      removed or no longer knows them, as far as the broker can tell without their password. It also concerns clients
      whose address their listener no longer allows, and those whose certificate has expired or is no longer trusted.`,
    recheckMillis: setting("recheck_interval", "Interval of look-ups", duration("1s", "30d", "never"), "5m")`
      Time between two look-ups of a connected client in a database, LDAP or an HTTP service, {range}, or "never". A
      client whose user was removed or has a new password is disconnected, and one that the HTTP service denies a
      subscription loses it. A look-up that fails changes nothing (docs/reference/authentication.md).`,
    timeoutMillis: setting("timeout", "Time limit", duration("100ms", "5m"), "5s")`
      Time limit for the response of one authenticator, {range}. A busy authenticator may first queue a client for half
      of this time, at most 5 s. A client that would wait longer gets CONNACK 0x89 Server busy (3.x: 3) at once.
      listeners.*.connect_timeout limits all authenticators together.`,
    maxWaiting: setting("max_waiting", "Maximum waiting clients", integer(1, 1_000_000), 10_000)`
      Clients that may wait for a response at the same time, {range}. A further client gets CONNACK 0x89 Server busy
      (3.x: 3).`,
    hashesAtATime: setting("hashes_at_a_time", "Concurrent password checks", integer(0, 64), 0)`
      Passwords checked at the same time, {range}, each on its own thread. 0 = one for each core that the broker may
      use, divided among the workers. Set a number to leave cores to other programs.`,
    hashesWaiting: setting("hashes_waiting", "Maximum waiting passwords", integer(0, 100_000), 256)`
      Passwords that may wait for a check, {range}. Fewer wait if they could not be checked in time. A further client
      gets CONNACK 0x89 Server busy (3.x: 3). A longer queue does not admit more clients per second.`,
    hashesWaitingPerAddress: setting(
      "hashes_waiting_per_address",
      "Maximum waiting passwords per address",
      integer(0, 100_000),
      128
    )`
      The limit of waiting passwords for one address (IPv6: for one /64 network), {range}. A further client gets
      CONNACK 0x89 Server busy (3.x: 3). Addresses take turns. In a full queue, a newcomer displaces a client of an
      address or user name with many entries.`,
    cacheSize: setting("cache_size", "Remembered logins", integer(0, 1_000_000), 10_000)`
      Clients whose correct password is remembered, {range} (0 = none), about 300 bytes each. If such a client
      reconnects with the same password from the same address, the broker needs neither a hash nor a database. It stores
      only a keyed hash of the password, and forgets it at a reload.`,
    cacheTtlMillis: setting("cache_ttl", "Time to remember a login", duration("1s", "1d", "0s"), "1m")`
      How long a correct password is remembered, {range}, or "0s" (not at all). For this time a user that was removed in
      a database can still connect.`,
    refusalTtlMillis: setting("refusal_ttl", "Time to remember a refusal", duration("1s", "1m", "0s"), "5s")`
      How long the broker rejects the same wrong password without checking it again, {range}, or "0s" (not at all). A
      password that was corrected in a database works after this time.`,
    failuresPerAddress: setting("failures_per_address", "Wrong passwords per address", integer(0, 10_000), 20)`
      The number of different wrong passwords after which an address has to pause, {range}; 0 = any number. They count
      within failure_window, and for IPv6 per /64 network. Its clients then get CONNACK 0x89 Server busy (3.x: 3) for
      failure_pause, and the log has one line. Clients whose correct password is remembered can still connect. Set 0 if
      all clients have the same address, as behind a proxy without proxy_protocol.`,
    failuresPerClientId: setting("failures_per_client_id", "Wrong passwords per client id", integer(0, 10_000), 20)`
      The limit of wrong passwords for one client id, from any address, {range}. The addresses that have sent them then
      have to pause for this client id, and each further address has one attempt. If as many addresses have failed,
      only the device's last address and a generated password still get in.`,
    failureWindowMillis: setting("failure_window", "Window for wrong passwords", duration("1s", "1d"), "1m")`
      The time in which wrong passwords are counted, {range}.`,
    failurePauseMillis: setting("failure_pause", "Pause after wrong passwords", duration("1s", "1d"), "1m")`
      How long further attempts are rejected, {range}.`,
    failuresRemembered: setting("failures_remembered", "Tracked addresses", integer(100, 1_000_000), 10_000)`
      Addresses with wrong passwords to remember, and the same number of client ids, {range}. Above it the oldest are
      forgotten.`,
    takeover: setting(
      "takeover",
      "Who may take over a session",
      choice(["anyone", "same_user"]),
      "same_user",
      "uniform"
    )`
      The clients that may take over an existing session, with or without a connected client. "same_user": the session
      of a verified user is only for that user, and for a login that is bound to the client id. Others get CONNACK 0x85
      Client Identifier not valid (3.x: 2), and the session does not change. "anyone": every client that may connect
      with this client id can read or discard the queue, also that of a deleted user.`
  }
})

export type AuthenticationSettings = typeof authentication.defaults

export const authScram = section({
  isLive: true,
  explanation: `
    Enhanced authentication of MQTT 5 (RFC 5802, RFC 7677). A client proves that it knows the password of a user of
    [auth_users] without sending it. It can do so again while it is connected.`,
  fields: {
    mechanisms: setting("mechanisms", "SCRAM mechanisms", choiceList(scramMechanisms, () => true), [])`
      The methods that the broker offers: "SCRAM-SHA-1", "SCRAM-SHA-256" and "SCRAM-SHA-512". Empty = a CONNECT with
      an authentication method gets 0x8C Bad authentication method. A user can only use the methods that were in this
      list when the password was set. In the environment: "SCRAM-SHA-256, SCRAM-SHA-512".`,
    // RFC 7677, section 4: at least 4,096.
    iterations: setting("iterations", "Hash iterations", integer(4_096, 1_000_000), 15_000)`
      Rounds of the hash for new passwords, {range}. Each client must compute them. So must an attacker with a copy of
      the store, for each guess.`
  }
})
